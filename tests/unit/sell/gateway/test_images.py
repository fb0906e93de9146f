"""Images are forwarded, replaced by a note or rejected. Pillow writes the files."""

import json
from contextlib import suppress
from dataclasses import replace

import pytest
from PIL import Image

from rackstream.domain.errors import InvalidInput, Oversized
from rackstream.domain.payments.prices import Price
from rackstream.sell.fleet.model_servers import Report, Software
from rackstream.sell.gateway.inference.content.images import parse_image
from rackstream.sell.gateway.inference.image_check import MAX_PROBES
from rackstream.sell.gateway.inference.request import MAX_TEXT_BYTES, Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered
from tests.support.gateway.images import encoded, image_part
from tests.support.gateway.simulated_fleet import Payment, Server, SimulatedGateway, simulated
from tests.unit.sell.gateway.test_coding_agents import (
    CHAT,
    HELLO,
    HI,
    MESSAGES,
    RESPONSES,
    chat_message,
    tool_turn,
)
from tests.unit.sell.gateway.test_fleet import fleet, served_model

GREEN_IMAGE = encoded()
each_api = pytest.mark.parametrize("endpoint", [CHAT, RESPONSES, MESSAGES])


def parsed(endpoint, history, *, reads_images=True):
    body = {"model": "m", "input" if endpoint is RESPONSES else "messages": history}
    return InferenceRequest.parse(endpoint, json.dumps(body).encode(), lambda _: reads_images)


def upstream_body(request):
    return request.for_upstream("m", max_tokens=1, is_counted=True).decode()


def histories_with_new_image(part):
    shown = chat_message("user", [part])
    return [
        [HI, HELLO, shown],
        [shown, HI],
        [shown, chat_message("system", "Be brief.")],
        [shown, HELLO],
    ]


def histories_with_old_image(endpoint, part):
    shown = chat_message("user", [part])
    return [[shown, HELLO, HI], tool_turn(endpoint, [part]), [*tool_turn(endpoint, "see"), shown]]


@each_api
def test_parse__vision_model__gets_every_inline_image(endpoint):
    """An image is allowed 4,096 tokens, plus some for its size: 2 for this small one."""
    part = image_part(endpoint, GREEN_IMAGE)
    for history in histories_with_new_image(part) + histories_with_old_image(endpoint, part):
        request = parsed(endpoint, history)
        assert json.dumps(image_part(CHAT, GREEN_IMAGE), separators=(",", ":")) in upstream_body(
            request
        )
        assert request.max_input > request.prompt.allowance == 4_096 + 2
        assert not request.ignored_content


@each_api
@pytest.mark.parametrize(
    ("source", "reads_images", "words"),
    [
        ({"data": GREEN_IMAGE}, False, "reads no images"),
        ({"url": "https://example.invalid/a.png"}, True, "inline.*base64"),
        ({"url": "file:///photo.png"}, True, "inline.*base64"),
        ({"data": "bm8gaW1hZ2U="}, True, "a JPEG"),
        ({"data": "é!"}, True, "valid base64"),
    ],
)
def test_parse__unreadable_image__is_rejected_in_the_current_turn_and_else_a_note(
    endpoint, source, reads_images, words
):
    part = image_part(endpoint, **source)
    for history in histories_with_new_image(part):
        with pytest.raises(InvalidInput, match=words):
            parsed(endpoint, history, reads_images=reads_images)
    for history in histories_with_old_image(endpoint, part):
        request = parsed(endpoint, history, reads_images=reads_images)
        assert f"[{part['type']} left out: this model reads only text" in upstream_body(request)
        assert not any(value in upstream_body(request) for value in source.values())
        assert request.ignored_content == [part["type"]]
        assert request.has_images is False


def test_parse__url_in_another_field__does_not_reach_the_server():
    link = {"uuid": "1", "video_url": "https://example.invalid"}
    for part in ({"type": "text", "text": "a"}, image_part(CHAT, GREEN_IMAGE)):
        assert "example" not in upstream_body(parsed(CHAT, [chat_message("user", [part | link])]))


def test_parse__image_in_an_embedding_request__is_refused():
    with pytest.raises(InvalidInput, match="input"):
        InferenceRequest.parse(
            Endpoint.EMBEDDINGS, b'{"model": "m", "input": [{"image": "a.png"}]}'
        )


@pytest.mark.parametrize(
    "content", ["a" * (MAX_TEXT_BYTES + 1), [[]] * 1_100_000], ids=["text", "lists"]
)
def test_parse__text_above_its_own_limit__is_refused(content):
    """A body may be larger than the text limit, but only because of images."""
    with pytest.raises(Oversized, match="bytes of text"):
        parsed(CHAT, [chat_message("user", content)])


@pytest.mark.parametrize(
    ("kind", "options"),
    [
        ("PNG", {}),
        ("GIF", {}),
        ("JPEG", {}),
        ("JPEG", {"progressive": True, "icc_profile": b"\xff\xc0" * 50_000}),
        ("WEBP", {}),
        ("WEBP", {"lossless": True}),
        ("WEBP", {"xmp": b"<x/>"}),
    ],
)
def test_parse_image__mislabelled_wrapped_or_cut__has_its_true_size_or_is_refused(kind, options):
    """An image is allowed 4,096 tokens plus one per patch. This one has 11 × 5 patches."""
    data = encoded(Image.new("RGB", (281, 140)), kind, **options)
    image = parse_image(image_part(CHAT, f"{data[:20]}\r\n{data[20:].rstrip('=')}"), "here")
    assert image.part["image_url"] == {"url": f"data:image/{kind.lower()};base64,{data}"}
    assert image.max_tokens == 4_096 + 11 * 5

    # A truncated file may be refused, but never counts as another size.
    for length in range(300):
        with suppress(InvalidInput):
            truncated = parse_image(image_part(CHAT, data[:length]), "here")
            assert truncated.max_tokens == image.max_tokens


def test_parse_image__tiny_file_of_a_huge_picture__is_refused():
    with pytest.raises(Oversized, match=r"pixels .*: 81,000,000"):
        parse_image(image_part(CHAT, encoded(Image.new("1", (9_000, 9_000)))), "here")


@simulated
async def test_choices__the_operator_declares_one_vision_server__only_it_gets_images():
    gateway = await SimulatedGateway.start(Server(), Server())
    assert not gateway.serving.reads_images("m")
    text, vision = gateway.fleet.models["m"]
    gateway.fleet.adopt(fleet(text, replace(vision, reads_images=True)))
    (choice,) = gateway.serving.choices(
        parsed(CHAT, [chat_message("user", [image_part(CHAT, GREEN_IMAGE)])]), ()
    )
    assert choice.served.upstream is vision.upstream


@simulated
async def test_choices__markdown_image__is_refused_only_where_it_would_be_fetched():
    gateway = await SimulatedGateway.start(Server())
    request = parsed(CHAT, [chat_message("user", "![](https://example.invalid/a.png)")])
    (choice,) = gateway.serving.choices(request, ())
    gateway.serving.model_info._remember(
        choice.served, Report(Software.TGI, context_tokens=99, reads_images=True)
    )
    with pytest.raises(InvalidInput, match="would download"):
        gateway.serving.choices(request, ())


async def vision_gateway(server, **declared):
    gateway = await SimulatedGateway.start(server)
    (served,) = gateway.fleet.models["m"]
    gateway.fleet.adopt(fleet(replace(served, reads_images=True, **declared)))
    return gateway


def messages_with_icons(count, text="Describe them."):
    return [
        chat_message(
            "user", [*[image_part(CHAT, GREEN_IMAGE)] * count, {"type": "text", "text": text}]
        )
    ]


@simulated
async def test_serve__image_allowance_fills_the_context__max_tokens_is_the_paid_length():
    """Eight images' allowances exceed the context of 10,000 tokens, so the input costs 10,000."""
    # Only the customer's request has a seed. Refusing it saves writing the long answer.
    server = Server(refusal=lambda asked: (400, "enough") if "seed" in asked else None)
    price = Price(10**6, 10**6)
    gateway = await vision_gateway(server, signed=served_model("", floor=price).signed)
    payment = Payment(held_usd6=price.charge_up_usd6(input_tokens=10_000, output_tokens=5_000))

    with pytest.raises(UpstreamAnswered, match="enough"):
        await gateway.ask(payment, messages=messages_with_icons(count=8), max_tokens=None)

    assert [asked["max_tokens"] for asked in server.asked] == [5_000]


@pytest.mark.parametrize("stream", [False, True])
@simulated
async def test_serve__max_tokens_does_not_fit_beside_the_images__retries_without_it(stream):
    too_long = (400, "exceeds the model's maximum context length")
    server = Server(refusal=lambda asked: too_long if asked.get("max_tokens", 0) > 9_700 else None)
    gateway = await vision_gateway(server)

    assert b"word" in await gateway.ask(
        messages=messages_with_icons(count=1), max_tokens=9_900, stream=stream
    )
    assert [asked.get("max_tokens") for asked in server.asked] == [9_900, None]


@pytest.mark.parametrize("stream", [False, True])
@simulated
async def test_serve__images_do_not_fit_even_without_max_tokens__is_refused(stream):
    server = Server()
    gateway = await vision_gateway(server)
    server.refusal = lambda _: (400, "exceeds the model's maximum context length")

    with pytest.raises(UpstreamAnswered, match="prompt is too long"):
        await gateway.ask(messages=messages_with_icons(count=1), stream=stream)


@pytest.mark.parametrize("image_tokens", [4_096, 6_000])
@simulated
async def test_prepared__long_text_and_an_icon__only_the_payment_has_the_allowance(image_tokens):
    serving = (await vision_gateway(Server(), image_tokens=image_tokens)).serving
    text_tokens = await serving.estimate_input(
        parsed(CHAT, messages_with_icons(count=0, text="a" * 12_000)), ()
    )
    request = parsed(CHAT, messages_with_icons(count=1, text="a" * 12_000))

    prepared = await serving.prepared(request, serving.choices(request, ()))

    icon_patches = 2
    usual_overhead = 16
    assert prepared.max_input == text_tokens + image_tokens + icon_patches
    assert await serving.estimate_input(request, ()) == text_tokens + icon_patches + usual_overhead


@each_api
@pytest.mark.parametrize("status", [400, 500])
@simulated
async def test_serve__server_cannot_read_an_image__rejects_a_new_one_and_replaces_an_old_one(
    endpoint, status
):
    refusal = (status, '{"error": {"message": "Failed to load image"}}')
    server = Server(refusal=lambda asked: refusal if "image/webp" in str(asked) else None)
    gateway = await vision_gateway(server)
    webp = image_part(endpoint, encoded(Image.new("RGB", (64, 64)), "WEBP"))
    readable = [chat_message("user", [image_part(endpoint, GREEN_IMAGE)]), HELLO]

    for history in histories_with_old_image(endpoint, webp):
        request = parsed(endpoint, readable + history)
        assert b"word" in await gateway.serve(request, Payment())
        assert request.ignored_content == [webp["type"]]
        assert GREEN_IMAGE in upstream_body(request)
    for history in histories_with_new_image(webp):
        payment = Payment()
        with pytest.raises(InvalidInput, match=r"image/webp.*PNG or JPEG"):
            await gateway.serve(parsed(endpoint, readable + history), payment)
        assert payment.charges == []
        assert payment.held_usd6 == 0


@simulated
async def test_serve__unreadable_image_is_replaced__max_tokens_is_sent_again():
    def refusal(asked):
        if "image/webp" not in str(asked):
            return None
        if asked.get("max_tokens", 0) > 1:
            return 400, "exceeds the model's maximum context length"
        return 400, "Failed to load image"

    server = Server(refusal=refusal)
    gateway = await vision_gateway(server)
    webp = image_part(CHAT, encoded(Image.new("RGB", (64, 64)), "WEBP"))
    history, *_ = histories_with_old_image(CHAT, webp)

    assert b"word" in await gateway.ask(messages=history, max_tokens=20)
    assert server.asked[-1].get("max_tokens") == 20


@simulated
async def test_serve__many_unreadable_images__probes_are_limited_and_a_retry_continues():
    image_counts = []

    def refusal(asked):
        if count := str(asked).count("image/webp"):
            image_counts.append(count)
            return 400, "Failed to load image"
        return None

    gateway = await vision_gateway(Server(refusal=refusal))
    files = [encoded(Image.new("RGB", (64, 64 + n)), "WEBP") for n in range(MAX_PROBES + 4)]
    parts = [image_part(CHAT, file) for file in files]
    history = [chat_message("user", parts), HELLO, chat_message("user", "Go on.")]

    with pytest.raises(UpstreamAnswered, match="Failed to load"):
        await gateway.ask(messages=history)

    # The whole request, one probe per image up to the limit, then the four unprobed images.
    assert image_counts == [MAX_PROBES + 4, *[1] * MAX_PROBES, 4]
    assert b"word" in await gateway.ask(messages=history)
