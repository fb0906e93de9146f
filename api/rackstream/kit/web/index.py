"""Gives routes access to the index of past events. Only a server with a database has the index."""

from http import HTTPStatus

from starlette.exceptions import HTTPException

from rackstream.domain.errors import NotFound
from rackstream.kit.index.queries import IndexQueries
from rackstream.kit.web.site import Site


class NoHistory(NotFound):
    """A request needs the index of past events, which this server does not have."""

    code = "no-history"


def index_for_api(site: Site) -> IndexQueries:
    """Return the event index for a REST route. Raises NoHistory if the server has no database."""
    if (queries := site.find(IndexQueries)) is None:
        raise NoHistory(
            "this server has no database, so it only knows the present state and cannot show"
            " history"
        )
    return queries


def index_for_page(site: Site) -> IndexQueries:
    """Return the event index for a page. Responds with 404 if the server has no database."""
    if (queries := site.find(IndexQueries)) is None:
        raise HTTPException(HTTPStatus.NOT_FOUND)
    return queries
