"""Every verb gets what people pass, and every list goes into pandas.

The verbs are found by inspection. A new one needs only a usual value for each required parameter.
The chain is a stored one of `up`, which has loans, trades, leases and offerings.
"""

import copy
import importlib
import inspect
import io
import json
import pickle
import pkgutil
import typing
from contextlib import redirect_stderr, redirect_stdout, suppress
from datetime import UTC, datetime
from pathlib import Path

import click
import numpy as np
import pandas as pd
import pytest
from ape import networks
from click.testing import CliRunner
from pydantic import BaseModel
from rich.console import Console

import rackstream
from rackstream import library
from rackstream.base.schemas import Row
from rackstream.cli.root import rackstream as root
from rackstream.console.investor_verbs import InvestorConsole
from rackstream.console.one_line_errors import VerbFailed
from rackstream.console.results import result_of
from rackstream.domain.errors import InvalidInput
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import CLUSTER_ID
from rackstream.library.underwriting.outlooks import SensitivityRow
from rackstream.library.verbs.prepaying import ListedPrepayment
from rackstream.library.verbs.reading import ListedHolder, ReadingVerbs
from tests.compatibility.stored import Stored
from tests.support.cli.command_tree import verbs
from tests.support.cli.odd_values import odd_calls, usual_arguments

DEAL = Path(__file__).resolve().parents[2] / "examples/five_years.toml"


def methods_of(kind):
    found = inspect.getmembers(kind, inspect.isfunction)
    return [name for name, _ in found if not name.startswith("_") and name != "close"]


@pytest.fixture(scope="module")
def stored(tmp_path_factory):
    stored = Stored("0440f55", tmp_path_factory.mktemp("stored"), str)
    try:
        stored.start_chain()
        stored.confirm()
        yield stored
    finally:
        stored.close()


@pytest.fixture
def platform(stored, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("investors.csv").write_text("wallet,shares\nTEST::11,24\n")
    snapshot = stored.rpc("evm_snapshot")
    place = {"account": "TEST::10", "deployments": stored.deployments}
    with rackstream.connect(stored.chain_url, **place) as platform:
        yield platform
    stored.rpc("evm_revert", snapshot)


@pytest.fixture(scope="module")
def cluster(stored):
    with rackstream.connect(stored.chain_url, deployments=stored.deployments) as platform:
        return platform.clusters()[0]


def result_or_error_type(verb, arguments):
    """The kind of a call's result or error. An untyped error fails the test."""
    try:
        return type(verb(**arguments))
    except rackstream.RackstreamError as error:
        message = str(error)
        kind = type(error)
    assert len(message) < 600, message
    return kind


@pytest.mark.parametrize("name", methods_of(rackstream.PlatformClient))
def test_verb__unusual_arguments__works_or_raises_a_typed_error(platform, cluster, name):
    verb = getattr(platform, name)
    usual = usual_arguments(verb)
    expected = result_or_error_type(verb, usual)

    # A symbol, a NumPy integer or a cluster object works like the id.
    if "cluster_id" in usual:
        others = {key: value for key, value in usual.items() if key != "cluster_id"}
        for named in ("rack1", np.int64(1), cluster):
            assert result_or_error_type(verb, others | {"cluster": named}) is expected

    # An amount may have a rounding error, or be a NumPy float.
    for key in usual.keys() & {"dollars", "shares", "gpus", "hours"}:
        for computed in (usual[key] * (0.1 + 0.2) / 0.3, np.float32(usual[key])):
            assert result_or_error_type(verb, usual | {key: computed}) is expected
    for arguments in odd_calls(verb, cluster):
        # Fails on any exception other than a RackstreamError.
        result_or_error_type(verb, arguments)


def test_console__unusual_arguments__answers_without_a_traceback(stored, platform, cluster):
    output = io.StringIO()
    with networks.ethereum.local.use_provider(stored.chain_url, disconnect_after=True):
        verbs = InvestorConsole(stored.deployments, Console(file=output), "TEST::10").verbs()
        assert verbs["uptime"](cluster=verbs["clusters"]()[0])["hours"]
        assert verbs["claim"](1)["transactions"]
        # The other verbs pass their values on to the library.
        for name in verbs.keys() - {"help", *methods_of(rackstream.PlatformClient)}:
            for arguments in odd_calls(verbs[name], cluster):
                printed = output.tell()
                with suppress(VerbFailed):
                    verbs[name](**arguments)
                assert output.tell() > printed, (name, arguments)


def test_verbs__with_a_listed_offer_or_a_percentage__understand_it(platform):
    offer = platform.leases().offers[0]
    platform.fund("TEST::10")

    assert platform.rent(offer, 1, offer.min_hours).transactions
    for written in (0.7, 70, "70%", np.float64(0.1 * 7)):
        assert "70% of the GPU-hours" in str(platform.outlook(1, utilization=written))


def test_claim__of_a_cluster_in_place_of_an_account__names_the_keyword(platform, cluster):
    for named in (1, "RACK1", cluster):
        with pytest.raises(InvalidInput, match=r"claim\(cluster="):
            platform.claim(named)


def test_commands__that_take_a_cluster__take_its_symbol(stored):
    def run(path, cluster):
        place = ["--rpc-url", stored.chain_url, "--deployments", str(stored.deployments)]
        return CliRunner().invoke(root, [*path.split(), cluster, *place], catch_exceptions=False)

    for path, command in verbs():
        for parameter in command.params:
            names_a_cluster = parameter.name in ("cluster", "clusters", "cluster_id", "cluster_ids")
            # A command without a chain cannot look a symbol up.
            can_look_up = names_a_cluster and isinstance(command, Verb)
            assert (parameter.type is CLUSTER_ID) == can_look_up, path
        required = [parameter for parameter in command.params if parameter.required]
        if [part.opts for part in required] == [["cluster_id"]] and command.needs.signer is None:
            assert run(path, "rack1").exit_code == run(path, "1").exit_code, path
    assert "`rackstream cluster list" in run("cluster view", "RACK9").output


def test_commands__unusual_values__are_parsed_or_the_error_names_the_option():
    for _, command in verbs():
        for parameter in command.params:
            for text in ("RACK1", "1", "239.04000000000002", "99%", "nan", "-1", ""):
                try:
                    parameter.type.convert(text, parameter, click.Context(command))
                except click.BadParameter as error:
                    assert error.param is parameter  # noqa: PT017 - most values are accepted


def lists_in(value):
    if isinstance(value, list):
        if value and isinstance(value[0], BaseModel | dict):
            yield value
        parts = value[:1]
    elif isinstance(value, BaseModel):
        parts = vars(value).values()
    else:
        parts = value.values() if isinstance(value, dict) else ()
    for part in parts:
        yield from lists_in(part)


def test_results__each_list__makes_a_frame_with_numbers_and_times(platform):
    platform.advance(days=1)
    platform.claim().send()
    row_lists = []
    # A trace needs a running gateway.
    for name in sorted({*methods_of(ReadingVerbs)} - {"trace"}):
        verb = getattr(platform, name)
        result = verb(**usual_arguments(verb))
        in_console = result_of(result.printout)
        assert json.loads(json.dumps(in_console)) == in_console
        if isinstance(result, BaseModel):
            row_lists += [[result, result]]
        row_lists += [*lists_in(result), *lists_in(in_console)]

    assert len(row_lists) > 40
    for rows in row_lists:
        frame = pd.DataFrame(rows)
        times = frame.select_dtypes("datetimetz")
        for column in frame.dropna(axis="columns"):
            first = frame[column][0]
            if isinstance(first, dict | list):
                parts = first.values() if isinstance(first, dict) else first
                if column.endswith("usd6"):
                    assert all(isinstance(usd6, int) for usd6 in parts), column
            elif any(unit in column.lower() for unit in ("usd", "units", "bps")):
                assert not isinstance(first, str), column
                assert frame[column].sum() == sum(row[column] for row in rows)
            elif isinstance(first, np.integer) and 1.7e9 < first < 2.2e9:
                # A number that looks like a Unix time also has a datetime column.
                assert datetime.fromtimestamp(first, UTC) in list(times.iloc[0]), column
            elif column in ("epoch", "day", "paid_at"):
                assert not times.empty, column


class Log:
    """What a program puts in place of `sys.stdout` to keep its output."""

    def write(self, text):
        raise AssertionError(f"the library has printed {text!r}")

    def flush(self):
        pass


def test_verbs__without_a_terminal_or_a_home__work_and_return_plain_data(platform, monkeypatch):
    # Not even root can list a folder with such a name.
    monkeypatch.setenv("HOME", "/" + "x" * 300)
    monkeypatch.delenv("APE_DATA_FOLDER", raising=False)
    with redirect_stdout(Log()), redirect_stderr(Log()):
        order = platform.transfer(1, "TEST::11", 1)
        results = [order.terms, order.warnings, order.send(), rackstream.outlook(DEAL)]
        for name in sorted({*methods_of(ReadingVerbs), "prepayments"} - {"trace"}):
            verb = getattr(platform, name)
            results.append(verb(**usual_arguments(verb)))

        for result in results:
            for same in (pickle.loads(pickle.dumps(result)), copy.deepcopy(result)):
                assert same == result
                assert str(same) == str(result)


def test_results__in_a_notebook__name_a_cluster_and_the_next_step_as_its_user_does(platform):
    assert "Holders of RACK1" in platform.holders("RACK1")._repr_html_()
    assert "`outlook(1)`" in platform.cluster(1)._repr_html_()


def test_results__every_list_of_models__is_declared_as_rows():
    def check(kind):
        for part in typing.get_args(kind):
            is_listed = typing.get_origin(kind) is list and hasattr(part, "model_fields")
            assert not is_listed or issubclass(part, Row), part
            check(part)
        for field in getattr(kind, "model_fields", {}).values():
            check(field.annotation)

    for kind in result_classes():
        check(kind)


def result_classes():
    """Every model that the library or the backtest defines, and the rows of their lists."""
    modules = [*pkgutil.walk_packages(library.__path__, "rackstream.library.")]
    names = [module.name for module in modules] + ["rackstream.simulate.backtesting.result"]
    return {SensitivityRow, ListedHolder, ListedPrepayment} | {
        kind
        for name in names
        for _, kind in inspect.getmembers(importlib.import_module(name), inspect.isclass)
        if issubclass(kind, BaseModel) and kind.__module__ == name
    }


def test_results__each_class__is_a_row_whose_amounts_are_numbers():
    for kind in result_classes():
        assert issubclass(kind, Row), kind
        for name, field in kind.model_fields.items():
            if name.endswith(("usd6", "units", "bps")):
                assert field.annotation not in (str, str | None), name
