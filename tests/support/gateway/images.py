"""Image files, and their parts in the three APIs."""

import base64
import io

from PIL import Image

from rackstream.sell.gateway.inference.request import Endpoint


def encoded(picture=None, kind="PNG", **options):
    file = io.BytesIO()
    (picture or Image.new("RGB", (56, 28), "green")).save(file, kind, **options)
    return base64.b64encode(file.getvalue()).decode()


def image_part(endpoint, data=None, url=None):
    if endpoint is Endpoint.MESSAGES:
        inline = {"type": "base64", "media_type": "image/png", "data": data}
        return {"type": "image", "source": {"type": "url", "url": url} if url else inline}
    url = url or f"data:image/png;base64,{data}"
    if endpoint is Endpoint.RESPONSES:
        return {"type": "input_image", "image_url": url, "detail": "auto"}
    return {"type": "image_url", "image_url": {"url": url}}
