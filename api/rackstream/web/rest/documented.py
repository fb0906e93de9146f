"""What the routes have in common: parameters, and documentation with examples."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path as FilePath
from typing import Annotated, Any, Final, TypeVar

from fastapi import APIRouter, Path, Query, Request, Response
from pydantic import BaseModel

from rackstream.service.web.openapi import problems
from rackstream.types import UINT32_MAX
from rackstream.web.readings import ChainReader
from rackstream.web.rest.event_streams import MEDIA_TYPE

EXAMPLES: Final[dict[str, Any]] = json.loads(
    FilePath(__file__).with_name("examples.json").read_text()
)
"""Answers of a local chain, by path."""

MAX_PAGE: Final = 100
"""The most entries per page."""

ClusterIdPath = Annotated[
    int,
    Path(alias="id", ge=1, le=UINT32_MAX, description="The cluster's id on chain.", examples=[1]),
]
AddressPath = Annotated[
    str,
    Path(
        pattern="^0x[0-9a-fA-F]{40}$",
        description="In mixed case, its checksum must match.",
        examples=["0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"],
    ),
]
_NEXT: Final = "`next` of the page before this one."
AfterQuery = Annotated[int, Query(ge=0, le=UINT32_MAX, description=_NEXT)]
BeforeQuery = Annotated[int, Query(ge=1, le=UINT32_MAX, description=_NEXT)]
LimitQuery = Annotated[int, Query(ge=1, le=MAX_PAGE, description="Maximum number of entries.")]
_Endpoint = TypeVar("_Endpoint", bound=Callable[..., Any])


def reader_of(request: Request) -> ChainReader:
    reader: ChainReader = request.app.state.reader
    return reader


def get(
    router: APIRouter, path: str, model: type[BaseModel], summary: str, *errors: int
) -> Callable[[_Endpoint], _Endpoint]:
    """A route for GET and HEAD that returns `answer` of a `model`."""
    content = {"application/json": {"example": EXAMPLES[path]}}
    documented: dict[int | str, dict[str, Any]] = {
        200: {"content": content},
        304: {"description": "The client has this answer already."},
        **problems(*errors),
    }

    def add(endpoint: _Endpoint) -> _Endpoint:
        router.head(path, include_in_schema=False)(endpoint)
        router.get(path, summary=summary, response_model=model, responses=documented)(endpoint)
        return endpoint

    return add


def get_events(
    router: APIRouter, path: str, summary: str, *errors: int
) -> Callable[[_Endpoint], _Endpoint]:
    """A route whose answer is a stream of events, with the data of the path above it."""
    data = json.dumps(EXAMPLES[path.removesuffix("/events")], separators=(",", ":"))
    example = f"id: 1-{'5d' * 8}\ndata: {data[:60]}…\n\n"
    content = {MEDIA_TYPE: {"schema": {"type": "string"}, "example": example}}
    documented: dict[int | str, dict[str, Any]] = {200: {"content": content}, **problems(*errors)}
    return router.get(path, summary=summary, response_class=Response, responses=documented)
