"""The backtest against the contracts, and with a loan."""

import asyncio
from datetime import date

import httpx
import pytest
from ape import chain

import rackstream
from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.telemetry.epochs import epoch_window_ms
from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.reports import ClusterReport, report_message
from rackstream.domain.telemetry.samples import canonical_samples
from rackstream.kit.processes import Supervisor
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.prometheus import Prometheus
from rackstream.oracle.recordings.replay import PowerModel, Replay
from rackstream.oracle.recordings.synthetic import self_made_rows
from rackstream.own.clusters import gpu_models, template
from rackstream.simulate.local import contracts
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.local_chain import ExternalNode
from rackstream.simulate.localnet.setup.actors import actors_on
from tests.support.measuring.prometheus import cluster_file


@pytest.fixture
def trace(tmp_path):
    """One day of five GPUs. One of them comes late and leaves early."""
    file = tmp_path / "day.csv"
    rows = self_made_rows(gpus=5, hours=24, interval_seconds=120)
    file.write_text("".join(row for row in rows if ",1700086400," not in row))
    return file


async def _deploy_platform(records):
    async with actors_on(
        ExternalNode(chain.provider.http_uri), Supervisor(print), records
    ) as actors:
        await contracts.set_up(actors, print)


def _report_day(platform, trace):
    """Post 24 hours, computed by the rules' plain definition. Returns the day's end."""
    oracle = platform.contract("MetricsOracle")
    first = oracle.functions.nextEpoch(1).call()
    set_id = oracle.functions.reporterSetId().call()
    replay = Replay(load_trace(trace), PowerModel(90, 700), anchor_ms=first * 3_600_000)
    samples = replay.between(0, 2**60)
    gpus = GpuSet(
        1, [GpuRecord(gpu.identity, oracle.address, 0, 2**60, 120_000) for gpu in replay.series]
    )
    for epoch in range(first, first + 24):
        figures = epoch_figures(
            gpus, epoch, canonical_samples(samples, *epoch_window_ms(epoch)), 700
        )
        root = ClusterReport(figures, bytes(32)).leaf(epoch)
        message = report_message(
            oracle_domain(31_337, oracle.address), set_id, epoch, 0, root, [figures.pack()]
        )
        signature = dev_accounts.REPORTERS[0].signer.sign(message.digest)
        post = oracle.functions.postReport((set_id, epoch, 0, root), [figures.pack()], signature)
        _send_at(platform, post, (epoch + 1) * 3_600)
    return (first + 24) * 3_600


def _send_at(platform, call, second):
    chain.provider.make_request("evm_setNextBlockTimestamp", [second])
    sent = call.transact({"from": platform.address, "gas": 2_000_000})
    receipt = platform.web3.eth.wait_for_transaction_receipt(sent, poll_latency=0.005)
    assert receipt.status == 1
    return receipt


def test_backtest__one_day__agrees_with_the_contracts_to_the_unit(trace, tmp_path, accounts):
    """Ten of the 1,750 shares cost $1,000."""
    file = cluster_file(tmp_path, gpus=5)
    result = rackstream.backtest(file, trace=trace, rent="2.10")
    asyncio.run(_deploy_platform(tmp_path))
    with rackstream.connect(chain.provider.http_uri, deployments=tmp_path) as platform:
        # A share costs $100.
        platform.create_cluster(file=file, holders={"TEST::1": 10, "TEST::2": 1_740}).send()
        platform.pay(1, f"{result.income_usd6}e-6").send()
        waterfall = platform.contract("Waterfall")
        day_end = _report_day(platform, trace)
        receipt = _send_at(platform, waterfall.functions.distribute(1), day_end)
        (event,) = waterfall.events.IncomeDistributed.get_logs(from_block=receipt.blockNumber)
        hours = platform.uptime(1, 24).hours
        platform.advance(days=2)
        (claim,) = platform.claim("TEST::1").send().details["claims"]

    for figure in (
        "contracted_gpu_seconds",
        "available_gpu_seconds",
        "busy_gpu_seconds",
        "energy_wh",
    ):
        assert result[figure] == sum(hour[figure] for hour in hours)
    assert result.available_gpu_seconds < result.contracted_gpu_seconds
    assert result.income_usd6 == result.busy_gpu_seconds * 2_100_000 // 3_600
    assert result.operator_usd6 == event.args.operatorUsd6
    assert result.reserve_usd6 == event.args.reserveUsd6
    assert result.holders_usd6 == event.args.holdersUsd6
    assert result.per_thousand_usd6 == claim["amountUsd6"] > 0


@pytest.mark.parametrize("first_section", ["[offering]", "[[loans]]"])
def test_backtest__file_with_a_loan__pays_the_lenders_first(trace, tmp_path, first_section):
    """The template for five H100 has a loan of $58,300, with or without its offering."""
    file = cluster_file(tmp_path, gpus=5)
    lines = template.offering_lines(gpu_models.gpu_model_or_guess("H100"), 5, date(2030, 1, 1))
    file.write_text("\n".join([file.read_text(), *lines[lines.index(first_section) :]]))

    high_rent = rackstream.backtest(file, trace=trace, rent=4)
    low_rent = rackstream.backtest(file, trace=trace, rent=1)

    assert high_rent.lenders_usd6 == low_rent.lenders_usd6 + low_rent.unpaid_lenders_usd6 > 0
    assert high_rent.unpaid_lenders_usd6 == 0
    assert low_rent.holders_usd6 == 0
    assert "A loan of $58,300.00 at 12.00 %" in high_rent.assumed[-1]
    assert "payments to lenders stayed unpaid" in low_rent.warnings[0]


@pytest.mark.parametrize(
    ("answer", "words"),
    [
        (httpx.Response(401), "refuses the token"),
        (httpx.Response(401, text="no org id"), "no org id.*--tenant"),
        (httpx.Response(429), "limits the rate"),
        (httpx.Response(504, text="/secret"), "failed .HTTP 504"),
        (httpx.Response(200, json={"isPartial": True, "data": {"result": []}}), "partial"),
        (httpx.Response(200, text="<html>"), "base URL"),
        (httpx.Response(200, json={"warnings": ["no store"], "data": {"result": []}}), "no store"),
    ],
)
def test_series_in__no_whole_answer__is_an_error_without_secrets(answer, words):
    server = Prometheus("https://monitoring.example/secret", token="secret")

    with pytest.raises(SourceUnavailable, match=words) as refusal:
        server.series_in(answer)

    assert server.request("query")["headers"] == {"Authorization": "Bearer secret"}
    assert "secret" not in f"{refusal.value} {server}"
