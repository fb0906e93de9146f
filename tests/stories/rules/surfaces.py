"""Every reader, page and route answers without odd text, and library, REST and `--json` agree."""

import random

from tests.stories.story import DIRECT, INVESTORS, OFFERED, PLANNED

_PLATFORM_VERBS = ("clusters", "offerings", "loans", "leases")
_CLUSTER_VERBS = """
    cluster history returns holders parties sales uptime outlook offers trades offering loan
    share_loans proposals auction prepayments
"""
_PLATFORM_PATHS = ("/", "/market", "/offerings", "/rent")
_CLUSTER_PAGES = "holders loans market votes auction offering share-loans operator"
_CLUSTER_ROUTES = """
    auction history holders loans notices offers outlook parties payers prepayments protections
    returns sales share-loan-offers share-loans trades votes waterfall yield
"""
_PORTFOLIO_PAGES = "payments share-loans market notices.ics notices.atom"
_PORTFOLIO_ROUTES = "income leases payments share-loans valuation votes"


def check_surfaces(story):
    """One cluster and one investor are drawn, since all would take too long."""
    dice = random.Random(story.findings.done.total())
    cluster = dice.choice([OFFERED, OFFERED, DIRECT, PLANNED])
    owner = story.address(dice.choice(list(INVESTORS)))
    _read_library(story, cluster, owner)
    _read_site(story, cluster, owner)
    _compare(
        story,
        f"portfolio view {owner}",
        f"/v1/portfolio/{owner}/positions",
        keys=["positions", "total", "annualReturn", "openOffers", "trades"],
    )
    _compare(
        story,
        f"cluster returns {cluster}",
        f"/v1/clusters/{cluster}/returns",
        keys=["rows", "flows"],
        from_library=lambda: story.platform.returns(cluster),
    )
    _compare(
        story,
        f"cluster history {cluster}",
        f"/v1/clusters/{cluster}/history",
        keys=["rows", "outages"],
    )


def _read_library(story, cluster, owner):
    def read(verb, *arguments, **keywords):
        reader = getattr(story.platform, verb)
        result = story.findings.attempt(f"read {verb}", reader, *arguments, **keywords)
        story.findings.check_text(verb, str(result or ""))

    for verb in _PLATFORM_VERBS:
        read(verb)
    for verb in _CLUSTER_VERBS.split():
        read(verb, cluster)
    read("portfolio", owner, details=True)


def _read_site(story, cluster, owner):
    year = story.date(days_ahead=0)[:4]
    for path in [
        *_PLATFORM_PATHS,
        f"/cluster/{cluster}",
        *(f"/cluster/{cluster}/{page}" for page in _CLUSTER_PAGES.split()),
        *(f"/v1/clusters/{cluster}/{route}" for route in _CLUSTER_ROUTES.split()),
        f"/portfolio/{owner}",
        f"/portfolio/{owner}/statement.xlsx?year={year}",
        *(f"/portfolio/{owner}/{page}" for page in _PORTFOLIO_PAGES.split()),
        f"/v1/portfolio/{owner}",
        *(f"/v1/portfolio/{owner}/{route}" for route in _PORTFOLIO_ROUTES.split()),
    ]:
        story.get(path)


def _compare(story, line, path, *, keys, from_library=None):
    rest = story.get(path)
    if not rest.is_success:
        return
    answers = [rest.json(), story.read_json(line)]
    if from_library:
        answers.append(from_library().model_dump(mode="json", by_alias=True))
    if len({answer["block"]["number"] for answer in answers}) > 1:
        # The site keeps its block for a moment.
        return
    for key in keys:
        values = [answer[key] for answer in answers]
        rule = f"REST, --json and library: {line.split()[1]} {key}"
        story.findings.check(all(value == values[0] for value in values), rule, values)
