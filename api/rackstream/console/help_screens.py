"""The console's help: a few verbs that work on the chain at hand, or all verbs by role."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

from rich.text import Text

from rackstream.chain.contracts.symbols import read_unique_symbols
from rackstream.console.declarations import VERBS
from rackstream.domain.errors import DeploymentMissing, RackstreamError
from rackstream.kit.cli.parts import Details, Fact, Part
from rackstream.kit.cli.run import MAX_NAMED_CLUSTERS, Run
from rackstream.kit.cli.tables import facts_of, text_cell
from rackstream.kit.local_node import has_shortcuts
from rackstream.library.platform_client import PlatformClient
from rackstream.library.running.runner import Runner

ROLES: Final = {
    "Anybody": "use help clusters cluster uptime outlook history returns parties holders sales"
    " quality inference trace contract why_not audit distribute sweep",
    "Holder": "portfolio claim balance notices statement transfer pledges encumber release",
    "Trader": "offers trades buy sell sell_list cancel offerings offering subscribe unsubscribe",
    "Voter": "proposals delegate propose vote withdraw_proposal execute_proposal complete_proposal",
    "Lender": "loans loan lend enforce auction bid close_auction withdraw_bid",
    "Borrower": "share_loans borrow repay",
    "Customer": "leases price_index rent extend end_lease pay prepay prepayments"
    " refund_prepayments",
    "Issuer": "create_cluster pay_holders propose_loan refinance repay_loan cure approve_change"
    " execute_change",
    "Operator": "offer_gpus assign_gpus import_income withdraw_costs",
    "Officer": "admit freeze recover orders confirm execute add_prepayments",
    "Local chain": "fund report_hour simulate advance sell_cluster",
}

_NO_CONTRACTS: Final = (
    "This chain has no contracts. Run `rackstream local` in another terminal, and then call help()."
)


def all_verbs() -> Iterator[Part]:
    for role, names in ROLES.items():
        table = facts_of(role)
        for declared in map(VERBS.__getitem__, names.split()):
            summary, _, _ = declared.description.partition("\n\n")
            table.add_row(text_cell(declared.example), text_cell(" ".join(summary.split())))
        yield Details(table)
    yield from (Fact(role, ", ".join(names.split())) for role, names in ROLES.items())
    yield ""
    yield "help(buy) explains one verb, and help('all', details=True) all of them."
    yield "Verbs that read return data: pandas.DataFrame(clusters()) works."


def first_verbs(runner: Runner) -> Iterator[Part]:
    """Suggest calls for the runner's account. Each of them works as it stands."""
    try:
        yield from _examples(runner)
    except DeploymentMissing:
        yield _NO_CONTRACTS
    except RackstreamError as error:
        yield Text(error.message, "yellow")
    yield ""
    yield f"help(buy) explains a verb, and help('all') lists all {len(VERBS)}."
    yield "use('ALIAS') signs as another account."


def _examples(runner: Runner) -> Iterator[Fact]:
    async def first_cluster(run: Run) -> tuple[str | int | None, bool]:
        registry = run.platform.registry
        is_local = has_shortcuts(run.platform)
        if not await registry.cluster_count():
            return None, is_local
        return (await read_unique_symbols(registry, MAX_NAMED_CLUSTERS)).get(1, 1), is_local

    cluster, is_local = runner.fetch(first_cluster)
    if cluster is None:
        yield _calls("Look", "clusters()", "portfolio()")
        if is_local:
            yield _calls("Start", VERBS["create_cluster"].example)
        return
    yield _calls("Look", "clusters()", *(f"{verb}({cluster!r})" for verb in ("cluster", "uptime")))
    # Planning a trade reads the market's history, which only a local chain has at once.
    trades = _possible_trades(PlatformClient(runner), cluster) if is_local else []
    yield _calls("Trade", f"offers({cluster!r})", *trades)
    yield _calls("Earn", "portfolio()", "portfolio(watch=True)", "claim()", "notices()")


def _possible_trades(platform: PlatformClient, cluster: str | int) -> Iterator[str]:
    """Plan a purchase and a sale, and yield those that the chain would accept. Nothing is sent."""
    if _is_possible(lambda: platform.buy(cluster, dollars=500)):
        yield f"buy({cluster!r}, '$500')"
    if _is_possible(lambda: platform.sell(cluster, shares=10)):
        yield f"sell({cluster!r}, 10)"
    elif _is_possible(lambda: platform.sell(cluster, shares=10, price=100)):
        yield f"sell({cluster!r}, 10, price=100)"


def _is_possible(plan: Callable[[], object]) -> bool:
    with suppress(RackstreamError):
        plan()
        return True
    return False


def _calls(label: str, *calls: str) -> Fact:
    return Fact(label, "   ".join(calls))
