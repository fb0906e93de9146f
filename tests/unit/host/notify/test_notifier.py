"""When alarms become messages, with a real webhook and a real SMTP server."""

import asyncio
import json
from dataclasses import replace

import pytest
from click.testing import CliRunner

from rackstream.domain.errors import InvalidInput
from rackstream.host.notify.commands import watch
from rackstream.host.notify.destinations import Destination, destinations_of
from rackstream.host.notify.notifier import Alarm, Message, Notifier
from rackstream.host.notify.watcher import alarm_of
from rackstream.invest.notices.notice import ALERT, WARNING, Action, Kind, Notice
from tests.support.servers.inboxes import Webhook, mailbox

DAY = 86_400
DOWN_ALARM = Alarm(
    id="gpus", message=Message("Down", "All", "failure"), grace_seconds=60, tells_end=True
)
VOTE = Notice(Kind.VOTE, WARNING, 1, "Vote.", Action("See", "/", "vote list"), deadline=10 * DAY)


@pytest.fixture
def webhook():
    with Webhook() as webhook:
        yield webhook


@pytest.fixture
def check_at(webhook, tmp_path):
    """One check at the time `now`, each in a restarted notifier."""

    def run(now, *alarms, checked=("",), urls=(webhook.url,), path=tmp_path / "state"):
        notifier = Notifier(destinations_of(urls), path, print)
        notifier.now = lambda: now
        notifier.update(alarms, checked)
        return asyncio.run(notifier.deliver())

    return run


def test_update__fault_lasts_grows_and_ends__is_three_messages(check_at, webhook):
    """The grace period is 60 seconds. A check that covers nothing cannot end the alarm."""
    for now in (0, 60, 600):
        check_at(now, DOWN_ALARM)
    check_at(700, replace(DOWN_ALARM, level=16))
    for now in (800, 900):
        check_at(now, checked=())
    assert webhook.titles == ["Down", "Down"]
    for now in (1_000, 1_060, 2_000):
        check_at(now)
    assert webhook.titles == ["Down", "Down", "Resolved: Down"]


def test_update__a_day_with_a_hiccup_every_hour__sends_nothing(check_at, webhook):
    """Each fault lasts 10 seconds, and the grace period is 60."""
    for hour in range(0, DAY, 3_600):
        check_at(hour, DOWN_ALARM)
        check_at(hour + 10)
        check_at(hour + 70)
    assert webhook.titles == []


def test_update__fault_flaps_for_hours__stays_open_after_two_relapses(check_at, webhook):
    for minute in range(0, 240, 2):
        is_down = minute % 20 < 10
        active_alarms = [DOWN_ALARM] if is_down else []
        check_at(60 * minute, *active_alarms)

    assert webhook.titles == ["Down", "Resolved: Down"] * 2 + ["Down"]


def test_update__deadline_nears_and_moves__reminds_each_time(check_at, webhook):
    """Reminders come 7 days, 2 days and 3 hours before the deadline."""

    def messages_sent(notice, day):
        before = len(webhook.messages)
        check_at(int(day * DAY), alarm_of(notice, owner="0x", now=day * DAY))
        return len(webhook.messages) - before

    vote = replace(VOTE, deadline=10 * DAY)
    for day, expected in {0: 1, 2: 0, 3: 1, 7: 0, 8: 1, 9.9: 1, 9.95: 0}.items():
        assert messages_sent(vote, day) == expected, day
    assert webhook.titles[-1] == "Reminder: Cluster 1: Proposal"

    postponed = replace(VOTE, deadline=30 * DAY)
    assert messages_sent(postponed, day=10) == 0
    assert messages_sent(postponed, day=30 - 7) == 1
    assert messages_sent(replace(postponed, severity=ALERT), day=30 - 7) == 1


def test_update__outage_has_lasted_a_week__sends_the_remedy_once(check_at, webhook):
    outage = Notice(Kind.OUTAGE, WARNING, 1, "Down.", Action("See", "/", "cluster uptime"))
    lasting = replace(outage, headline="GPUs down for 7 days", is_lasting=True)

    for day, notice in {0: outage, 7: lasting, 8: lasting}.items():
        check_at(day * DAY, alarm_of(notice, owner="0x", now=day * DAY))

    assert webhook.titles == ["Cluster 1: GPUs are down", "Cluster 1: GPUs down for 7 days"]


def test_update__notice_names_new_steps__sends_each_once(check_at, webhook):
    for step in ("", "execute", "execute", "complete", "", "complete"):
        notice = replace(VOTE, text=f"Step: {step}.", step=step)
        check_at(0, alarm_of(notice, owner="0x", now=0))

    assert webhook.titles == ["Cluster 1: Proposal"] * 3


def test_deliver__one_destination_fails__retries_only_that_one(
    check_at, webhook, tmp_path, capfd, caplog
):
    """The webhook's URL contains "s3cret", which must be neither logged nor saved."""
    alarm = alarm_of(VOTE, owner="0x", now=0)
    with mailbox() as (url, mails):
        webhook.status = 500
        assert not check_at(0, alarm, urls=[webhook.url, url])
        webhook.status = 200
        assert check_at(1, alarm, urls=[webhook.url, url])

    assert webhook.titles == [mail["Subject"] for mail in mails] == ["Cluster 1: Proposal"]
    assert "s3cret" not in str(capfd.readouterr()) + caplog.text + (tmp_path / "state").read_text()


@pytest.mark.parametrize("field", [",", "&cc=", "&bcc="])
def test_deliver__one_address_of_a_url_is_dead__each_gets_each_message_once(
    check_at, tmp_path, field
):
    titles = [f"Notice {number}" for number in range(5)]
    alarms = [Alarm(id=title, message=Message(title, "Text", "info")) for title in titles]
    refused = {"gone@example.test"}

    def titles_for(name):
        return sorted(mail["Subject"] for mail in mails if mail["Delivered-To"].startswith(name))

    with mailbox(refused) as (url, mails):
        urls = [f"{url}{field}gone@example.test"]
        assert not any(check_at(now, *alarms, urls=urls) for now in range(3))
        assert titles_for("me@") == titles
        refused.clear()
        assert check_at(3, *alarms, urls=urls)

    assert titles_for("me@") == titles_for("gone@") == titles
    assert "example.test" not in (tmp_path / "state").read_text()


def test_deliver__state_of_an_earlier_release__sends_only_what_was_due(check_at, webhook, tmp_path):
    received = {
        "message": ["Sent", "Text", "info"],
        "received_by": [Destination(webhook.url, 1).id],
    }
    refused = {"message": ["Due", "Text", "info"], "received_by": [], "was_refused": True}
    (tmp_path / "state").write_text(json.dumps({"first": received, "second": refused}))
    assert check_at(0, checked=())
    assert webhook.titles == ["Due"]


@pytest.mark.parametrize("name", ["damaged", "no-folder/state"])
def test_deliver__state_is_unusable__still_sends(check_at, webhook, tmp_path, name):
    (tmp_path / "damaged").write_text("{")
    assert check_at(0, alarm_of(VOTE, owner="0x", now=0), path=tmp_path / name)
    assert len(webhook.messages) == 1


def test_send__markup_and_a_secret_in_the_text__arrive_as_harmless_text(webhook):
    text = "<b>Räck</b> <!channel> @everyone https://node.test/k3y"
    with mailbox() as (url, mails):
        for destination in destinations_of([webhook.url, url]):
            assert destination.send("Rack\r\nBcc: x", text, "info") is None

    (mail,) = mails
    assert webhook.messages[0]["message"] == "‹b›Räck‹/b› ‹!channel› ＠everyone https://node.test"
    assert "‹b›Räck" in mail.get_body().get_content()
    assert mail["Subject"] == "Rack Bcc: x"
    assert mail["Bcc"] is None


@pytest.mark.parametrize("url", ["", "s3cret", "https://hook.test/s3cret", "tgram://s3cret"])
def test_destination__invalid_url__is_refused_without_quoting_it(url, caplog):
    with pytest.raises(InvalidInput, match="URL 2 is not valid") as refusal:
        Destination(url, number=2)
    assert "s3cret" not in str(refusal.value) + caplog.text


def test_send__longer_than_the_service_takes__arrives_whole_in_parts(webhook):
    lines = [f"GPU-{number}" for number in range(5_000)]
    assert Destination(webhook.url, number=1).send("Down", "\n".join(lines), "failure") is None
    assert len(webhook.messages) == 2
    assert [line for part in webhook.messages for line in part["message"].split()] == lines


def test_watch__test_with_bad_urls__tries_all_and_gives_reasons(webhook):
    with Webhook() as refusing:
        refusing.status = 403
        with Webhook() as closed:
            urls = [f"--notify={server.url}" for server in (refusing, closed, webhook)]
        result = CliRunner().invoke(watch, ["0x" + "1" * 40, "--test", *urls])
    assert result.exit_code == 1
    assert webhook.titles == ["Rackstream: test"]
    assert "status 403" in result.output
    assert "connection failed" in result.output
    assert "s3cret" not in result.output
