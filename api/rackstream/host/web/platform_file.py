"""Serves the platform file, which holds the deployment record and the services' signed URLs."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Final

from fastapi import APIRouter, Request, Response
from fastapi.responses import JSONResponse

from rackstream.chain import deployments
from rackstream.chain.deployments import Deployment
from rackstream.chain.record.directory import PLATFORM_FILE_PATH, Directory
from rackstream.domain.errors import RackstreamError
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.signing.codec import parse_json
from rackstream.invest.parties.reader import PartyReader
from rackstream.kit.service.web.openapi import read_body
from rackstream.kit.service.web.problems import rackstream_error
from rackstream.kit.web.site import site_of
from rackstream.own.clusters.reader.blocks import ChainReader

_MAX_BODY_BYTES: Final = 4_096

router: Final = APIRouter(include_in_schema=False)


@dataclass(frozen=True)
class PlatformFile:
    """The data behind the platform file. The callback `record` rereads the deployment record, so
    that contracts added later appear in the file."""

    record: Callable[[], Deployment]
    directory: Directory


@router.get(PLATFORM_FILE_PATH)
async def get_platform_file(request: Request) -> Response:
    file = site_of(request).get(PlatformFile)
    record = deployments.to_json(replace(file.record(), pending=None))
    entries = file.directory.stored()
    return JSONResponse(record | {"services": [entry.to_json() for entry in entries]})


@router.post(PLATFORM_FILE_PATH)
async def post_announcement(request: Request) -> Response:
    site = site_of(request)
    try:
        body = parse_json(await read_body(request, _MAX_BODY_BYTES), "body")
        announcement = Announcement.from_json(body, site.platform.chain_id)
        if announcement.service == "party":
            reading = await site.get(ChainReader).latest()
            parties = site.get(PartyReader)
            await parties.require_office(reading, announcement.cluster_id, announcement.signer)
        await site.get(PlatformFile).directory.accept(announcement)
    except RackstreamError as error:
        return await rackstream_error(request, error)
    return Response(status_code=204)
