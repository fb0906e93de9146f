"""Pauses of incoming money, and test dollars."""

from ape import chain

from rackstream.domain.types import DAY_SECONDS
from rackstream.own.platform import plans
from rackstream.own.platform.reader import read_pauses


def paused_until(record):
    return [entrance.paused_until for entrance in record.read(read_pauses)]


def test_pause__one_contract_may_not_pause_again_yet__the_other_one_pauses(
    record, terminal, guardian
):
    """The waterfall's own pause has just ended, and the next must wait a week."""
    record.system().waterfall.pauseInflow(60, sender=guardian)
    chain.mine(timestamp=int(chain.pending_timestamp) + 60)

    result = terminal.run("platform pause --hours 24", guardian)

    assert result.exit_code == 1
    assert "The last pause was too recent. The next can begin 2030-01-08" in result.stderr
    income, payments = paused_until(record)
    assert income is None
    assert payments is not None


def test_pause__again__changes_nothing_until_resumed(record, guardian):
    record.send(guardian, plans.pause, DAY_SECONDS)
    before = paused_until(record)

    sent = record.send(guardian, plans.pause, 7 * DAY_SECONDS)

    assert not sent
    assert paused_until(record) == before
    record.send(guardian, plans.resume)
    assert paused_until(record) == [None, None]


def test_mint__an_address__gives_test_dollars(record, terminal, holder):
    output = terminal.ok(f"dev mint --to {holder.address} --dollars 20000")

    assert output.endswith(f"$20,000.00 minted to {holder.address}\n")
    assert record.system().stablecoin.balanceOf(holder) == 20_000_000_000


def test_mint__by_an_investor__says_whom_to_ask(terminal, holder):
    refusal = terminal.refused(f"dev mint --to {holder.address} --dollars 5", holder)

    assert "Ask the platform’s deployer" in refusal
