"""When alarms become messages, with a real webhook and a real SMTP server."""

import asyncio
from dataclasses import replace

import pytest
from click.testing import CliRunner

from rackstream.errors import InvalidInput
from rackstream.features.notices.notice import ALERT, WARNING, Action, Kind, Notice
from rackstream.notify.commands import watch
from rackstream.notify.destinations import Destination, destinations_of
from rackstream.notify.notifier import Alarm, Message, Notifier
from rackstream.notify.watcher import alarm_of
from tests.support.servers.inboxes import Webhook, mailbox

DAY = 86_400
FAULT = Alarm(
    id="gpus", message=Message("Down", "All", "failure"), grace_seconds=60, tells_end=True
)
VOTE = Notice(Kind.VOTE, WARNING, 1, "Vote.", Action("See", "/", "vote list"), deadline=10 * DAY)


@pytest.fixture
def hook():
    with Webhook() as webhook:
        yield webhook


@pytest.fixture
def check(hook, tmp_path):
    """One check at the time `now`, each in a restarted notifier."""

    def run(now, *alarms, checked=("",), urls=(hook.url,), path=tmp_path / "state"):
        notifier = Notifier(destinations_of(urls), path, print)
        notifier.now = lambda: now
        notifier.update(alarms, checked)
        return asyncio.run(notifier.deliver())

    return run


def test_update__fault_lasts_grows_and_ends__is_three_messages(check, hook):
    """`check` takes a time in seconds and the active alarms. FAULT has a grace period of 60
    seconds."""
    for now in (0, 60, 600):
        check(now, FAULT)
    check(700, replace(FAULT, level=16))
    for now in (800, 900):
        check(now, checked=())
    assert hook.titles == ["Down", "Down"]
    for now in (1_000, 1_060, 2_000):
        check(now)
    assert hook.titles == ["Down", "Down", "Resolved: Down"]


def test_update__a_day_with_a_hiccup_every_hour__sends_nothing(check, hook):
    """Each fault lasts 10 seconds, and the grace period is 60."""
    for hour in range(0, DAY, 3_600):
        check(hour, FAULT)
        check(hour + 10)
        check(hour + 70)
    assert hook.titles == []


def test_update__fault_flaps_for_hours__stays_open_after_two_relapses(check, hook):
    for minute in range(0, 240, 2):
        check(60 * minute, *([FAULT] if minute % 20 < 10 else []))
    assert hook.titles == ["Down", "Resolved: Down"] * 2 + ["Down"]


def test_update__deadline_nears_and_moves__reminds_each_time(check, hook):
    """VOTE's deadline is day 10. `counts` yields the total number of messages after each day."""

    def counts(notice, *days):
        for day in days:
            check(int(day * DAY), alarm_of(notice, "0x", day * DAY))
            yield len(hook.messages)

    assert list(counts(VOTE, 0, 2, 3, 7, 8, 9.9, 9.95)) == [1, 1, 2, 2, 3, 4, 4]
    assert hook.titles[-1] == "Reminder: Cluster 1: Vote"
    later = replace(VOTE, deadline=30 * DAY)
    assert list(counts(later, 10, 23)) == [4, 5]
    assert list(counts(replace(later, severity=ALERT), 23)) == [6]


def test_deliver__one_destination_fails__retries_only_that_one(
    check, hook, tmp_path, capfd, caplog
):
    alarm = alarm_of(VOTE, "0x", 0)
    with mailbox() as (url, mails):
        hook.status = 500
        assert not check(0, alarm, urls=[hook.url, url])
        hook.status = 200
        assert check(1, alarm, urls=[hook.url, url])

    assert hook.titles == [mail["Subject"] for mail in mails] == ["Cluster 1: Vote"]
    assert "s3cret" not in str(capfd.readouterr()) + caplog.text + (tmp_path / "state").read_text()


@pytest.mark.parametrize("name", ["damaged", "no-folder/state"])
def test_deliver__state_is_unusable__still_sends(check, hook, tmp_path, name):
    (tmp_path / "damaged").write_text("{")
    assert check(0, alarm_of(VOTE, "0x", 0), path=tmp_path / name)
    assert len(hook.messages) == 1


def test_send__markup_and_a_secret_in_the_text__arrive_as_harmless_text(hook):
    text = "<b>Räck</b> <!channel> @everyone https://node.test/k3y"
    with mailbox() as (url, mails):
        for destination in destinations_of([hook.url, url]):
            assert destination.send("Rack\r\nBcc: x", text, "info") is None

    (mail,) = mails
    assert hook.messages[0]["message"] == "‹b›Räck‹/b› ‹!channel› ＠everyone https://node.test"
    assert "‹b›Räck" in mail.get_body().get_content()
    assert mail["Subject"] == "Rack Bcc: x"
    assert mail["Bcc"] is None


@pytest.mark.parametrize("url", ["", "s3cret", "https://hook.test/s3cret", "tgram://s3cret"])
def test_destination__invalid_url__is_refused_without_quoting_it(url, caplog):
    with pytest.raises(InvalidInput, match="URL 2 is not valid") as refusal:
        Destination(url, 2)
    assert "s3cret" not in str(refusal.value) + caplog.text


def test_send__longer_than_the_service_takes__arrives_whole_in_parts(hook):
    lines = [f"GPU-{number}" for number in range(5_000)]
    assert Destination(hook.url, 1).send("Down", "\n".join(lines), "failure") is None
    assert len(hook.messages) == 2
    assert [line for part in hook.messages for line in part["message"].split()] == lines


def test_watch__test_with_bad_urls__tries_all_and_gives_reasons(hook):
    with Webhook() as refusing:
        refusing.status = 403
        with Webhook() as closed:
            urls = [f"--notify={server.url}" for server in (refusing, closed, hook)]
        result = CliRunner().invoke(watch, ["0x" + "1" * 40, "--test", *urls])
    assert result.exit_code == 1
    assert hook.titles == ["Rackstream: test"]
    assert "status 403" in result.output
    assert "connection failed" in result.output
    assert "s3cret" not in result.output
