"""The keys of the files that users write, as their readers name them when they refuse another."""

import json
import re
import tempfile
from functools import partial
from pathlib import Path

import pytest

from rackstream.domain.errors import RackstreamError
from rackstream.host.machine import config
from rackstream.own.clusters import cluster_file
from rackstream.sell.gateway.inference.fleet import load_fleet
from rackstream.simulate.scenario import scenario_file

UNKNOWN = "qqqq"
SERVICES = ("[reporter]", "[agent]", "[gateway]", "[keeper]", "[web]", "[admissions]")
CLUSTER = ("", "[spec]", "[forecast]", "[offering]", "[[loans]]")
SCENARIO = ("", "[gpus]", "[shares]", "[[loans]]", "[rent]", "[outage]", "[refinancing]")


def _scenario_with(header):
    """Its reader stops at the first mistake, so the rest must be right."""
    example = re.search(r"```toml\n(.*?)```", scenario_file.__doc__, re.DOTALL)[1]
    return re.sub(
        rf"(?m)^{re.escape(header)}" + ".*\n" * bool(header),
        rf"\g<0>{UNKNOWN} = 1\n",
        example,
        count=1,
    )


def _documents():
    """Each table's name, its file's reader, and a document with an unknown key in that table."""
    for header in ("", "[[sell]]", "[roles]", *SERVICES):
        yield f"rackstream.toml {header}", config.read, f"{header}\n{UNKNOWN} = 1"
    for header in CLUSTER:
        offering = "[offering]\n" * (header == "[[loans]]")
        yield f"cluster.toml {header}", cluster_file.read, f"{offering}{header}\n{UNKNOWN} = 1"
    for header in SCENARIO:
        yield f"scenario.toml {header}", scenario_file.read_plan, _scenario_with(header)
    read_fleet = partial(load_fleet, domain=None)
    yield "fleet.json", read_fleet, json.dumps({UNKNOWN: 1})
    yield "fleet.json upstreams", read_fleet, json.dumps({"upstreams": [{UNKNOWN: 1}]})


def files():
    """The keys that each table of each file takes."""
    with tempfile.TemporaryDirectory() as folder:
        for table, read, document in _documents():
            path = Path(folder) / table.split()[0]
            path.write_text(document)
            with pytest.raises(RackstreamError, match=UNKNOWN) as refusal:
                read(path)
            keys = re.search(rf"{UNKNOWN}.*the keys are (.*)", str(refusal.value))[1]
            yield from (f"{table.strip()}: has {key}" for key in keys.split(", "))
