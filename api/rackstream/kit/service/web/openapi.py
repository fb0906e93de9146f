"""Helps endpoints to read request bodies within limits, and to document their responses."""

from collections.abc import Mapping
from http import HTTPStatus
from typing import Any

from fastapi import Request
from pydantic import ConfigDict, Field

from rackstream.base.schemas import Model
from rackstream.domain.errors import Malformed, Oversized
from rackstream.kit.service.web.problems import MEDIA_TYPE


class ProblemModel(Model):
    """An error, as an RFC 9457 problem document. `code` is a stable identifier. `value` is the
    rejected value, and `limit` is the limit that it broke."""

    model_config = ConfigDict(extra="allow")

    type: str = Field(examples=["urn:rackstream:problem:out-of-range"])
    title: str = Field(examples=["Out of range"])
    status: int = Field(examples=[422])
    detail: str = Field(examples=["busyBps is 10001, but must be between 0 and 10000"])
    code: str = Field(examples=["out-of-range"])
    value: object = Field(None, examples=[10001])
    limit: object = Field(None, examples=[[0, 10000]])
    instance: str = Field(examples=["/v1/samples"])


def problems(*statuses: int) -> dict[int | str, dict[str, Any]]:
    problem = {"schema": {"$ref": f"#/components/schemas/{ProblemModel.__name__}"}}
    return {
        status: {"description": HTTPStatus(status).phrase, "content": {MEDIA_TYPE: problem}}
        for status in statuses
    }


def documents(media_type: str, *statuses: int) -> dict[int | str, dict[str, Any]]:
    """Document the responses of an endpoint that returns a text format."""
    return {200: {"content": {media_type: {}}}} | problems(*statuses)


def request_body(
    schema: Mapping[str, Any], media_type: str = "application/json", example: object = None
) -> dict[str, Any]:
    """Build the `openapi_extra` that documents a request body which the endpoint parses itself."""
    content = {"schema": schema} if example is None else {"schema": schema, "example": example}
    return {"requestBody": {"required": True, "content": {media_type: content}}}


async def read_body(request: Request, limit: int) -> bytes:
    """Read the request's body. Call this only once for each request.

    Raises Oversized if the body exceeds `limit` bytes, without reading it if Content-Length already
    shows that. Raises Malformed if the body is incomplete.
    """
    announced = request.headers.get("content-length")
    if announced is not None:
        if not announced.isdecimal():
            raise Malformed("Content-Length", announced, "a number")
        if int(announced) > limit:
            raise Oversized("bytes in the request body", int(announced), limit)
    body = bytearray()
    has_more = True
    while has_more:
        message = await request.receive()
        if message["type"] == "http.disconnect":
            raise Malformed(
                "the end of the request body",
                None,
                "a complete body; the client disconnected too early",
            )
        body += message.get("body", b"")
        if len(body) > limit:
            raise Oversized("bytes in the request body", len(body), limit)
        has_more = message.get("more_body", False)
    return bytes(body)
