"""The examples of the guides and the library, typed as they stand against `up`.

They run on a wheel that is installed without the lock file, as users get it.
"""

import re
import sys
from pathlib import Path

import pytest

from tests.e2e.conftest import ROOT
from tests.e2e.installations import installed
from tests.support.cli.manual import Reader
from tests.support.cli.real_terminal import PROMPT, RealTerminal
from tests.support.servers.ports import standing_ports

DOCS = ROOT / "docs"
# These need a chain of their own. See tests/chaos and test_first_quarter.py.
ON_OTHER_CHAINS = ("launch", "owner", "first-quarter")
GUIDES = sorted(page for page in DOCS.glob("guides/*.md") if page.stem not in ON_OTHER_CHAINS)
PAGES = [DOCS / "library.md", *GUIDES]


@pytest.fixture
def programs(wheel, tmp_path_factory):
    """Without extras, and the tests' own: pip cannot install ape."""
    plain = installed(tmp_path_factory.mktemp("plain"), wheel)
    return plain.environment / "bin", Path(sys.executable).parent


def check_console_screens(programs, folder):
    """Each answer fits 80 × 24, with the next prompt. TEST::12 has three holdings."""
    command = (programs / "rackstream", "console", "--account", "TEST::12")
    with RealTerminal(*command, cwd=folder) as terminal:
        screens = [terminal.wait_for(PROMPT)]
        for call in ("help()", "clusters()", "cluster(1)", "uptime(1)", "offers(1)", "portfolio()"):
            screens.append(terminal.enter(call).partition("\n")[2])
        screens.append(terminal.enter("buy(1, '$500', 'TEST::10')", until=r"Sign\?"))

    assert [screen for screen in screens if len(screen.splitlines()) > 24] == []
    assert re.search(r"RACK1.* up\n.*RACK2.* up\n.*RACK3.* funding\n", screens[-2])
    assert "details=True shows the standing terms." in screens[-1]


@pytest.mark.timeout(1_800)
def test_guides__followed_on_the_local_system__reach_their_results(start, programs, tmp_path):
    (node,), (reporter, *_), (gateway, _, web, _) = map(standing_ports, (1, 4, 4))
    ports = {"anvil": node, "reporter": reporter, "gateway": gateway, "web": web}
    options = [f"--{name}-port={port}" for name, port in ports.items()]
    up = start("up", [*options, f"--deployments={tmp_path / 'deployments'}"])
    up.wait_until("everything up", lambda: "everything is running" in up.text())
    up.wait_until("the API key", lambda: bool(re.search(r"rk_\S+\s", up.text())))
    key = re.findall(r"rk_[\w-]+", up.text())[0]
    own = {":8545": f":{node}", ":8101": f":{reporter}", ":8201": f":{gateway}", "rk_…": key}

    check_console_screens(programs[1], tmp_path)
    outputs = {page.stem: Reader(tmp_path, own, *programs).follow(page) for page in PAGES}

    results = {
        "library": "0xBcd4042DE499D14e55001CcbB24a551F3b954096 has $",
        "customer": " for lease ",
        # The console exits with 0 after an error, so this must be its result.
        "investor": "You sold 200 shares",
        "issuer": "$200,000.00 paid for 2,000 shares",
        "kyc-provider": "can mint test dollars",
        "lender": "$5,000.00 lent",
        "operator": "$1,000.00 paid to cluster 1",
    }
    assert [page for page, text in outputs.items() if results[page] not in text] == []
