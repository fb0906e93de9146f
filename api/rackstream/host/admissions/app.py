"""Defines the admission service's routes.

`rackstream web` forwards visitors' requests to `/v1/public`.
"""

import secrets
from typing import Annotated, Final, Literal

from fastapi import APIRouter, Depends, FastAPI, Request, Response
from fastapi.responses import JSONResponse
from fastapi.security import HTTPAuthorizationCredentials, HTTPBearer
from pydantic import Field, ValidationError

from rackstream.base.countries import parse_country
from rackstream.base.schemas import Account, BigInteger, Model
from rackstream.base.store.investors.applications import Application, Kind, State
from rackstream.domain.errors import BadApiKey, InvalidInput, NotFound, NotStarted, Overloaded
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import UINT32_MAX
from rackstream.host.admissions.decisions import Approval
from rackstream.host.admissions.service import Admissions
from rackstream.host.admissions.sign_in import Wish
from rackstream.kit.service.metrics import CONTENT_TYPE
from rackstream.kit.service.web.application import get_livez, make_app
from rackstream.kit.service.web.openapi import documents, read_body
from rackstream.kit.service.web.rate_limit import BURST_SECONDS, Allowance, client_ip
from rackstream.own.shares.contract import InvestorClass

_MAX_BODY_BYTES: Final = 32_768
_PER_SECOND: Final = 5

_Code = Annotated[str, Field(pattern="^[0-9a-f]{20}$", description="The application's code.")]


class WishBody(Model):
    kind: Kind
    wallet: Account
    cluster_id: int = Field(0, ge=0, le=UINT32_MAX)
    origin: str


class SignedBody(Model):
    nonce: str
    signature: str = Field(pattern="^0x([0-9a-fA-F]{2})*$")


class CodeBody(Model):
    code: _Code


class ApprovalBody(Model):
    investor_id: str | None = Field(
        None,
        pattern="^0x[0-9a-fA-F]{32}$",
        description="The investor's id. Default: the wallet's current investor id.",
    )
    country: int | str = Field(
        description="The investor's country: an ISO 3166-1 code or an English name, such as 528,"
        " NL or Netherlands."
    )
    investor_class: Literal["retail", "professional", "institution"]
    days: int = Field(365, ge=1, le=3_650, description="How many days the admission lasts.")
    allow_contract: bool = Field(
        False, description="Set this to admit a contract that is no wallet, such as a pool."
    )
    add_wallet: bool = Field(False, description="Set this to add a wallet to an existing investor.")
    reinstate: bool = Field(
        False, description="Set this to admit an investor or wallet that was revoked."
    )


class ApplicationModel(Model):
    code: str = Field(description="The secret code that identifies the application.")
    kind: Kind
    wallet: Account
    state: State
    created_at: int = Field(description="When the application was made, in Unix seconds.")
    reason: str | None = Field(description="Why the application failed.")
    investor_id: str | None = Field(
        description="The investor's id. Until the application is approved, this is the wallet's"
        " existing id, if it has one."
    )
    expires_at: int | None = Field(
        description="When the admission expires, in Unix seconds. Null until it is approved."
    )
    is_revoked: bool = Field(
        description="Whether the applicant's earlier admission was revoked. If so, approve with"
        " `reinstate`."
    )


class OwnApplication(Model):
    code: str
    wallet: Account
    state: State
    reason: str | None
    check_url: str | None


class Terms(Model):
    admit_all: bool
    faucet_usd6: BigInteger
    gives_gas: bool


def _service(request: Request) -> Admissions:
    service: Admissions = request.app.state.service
    if not service.is_started:
        raise NotStarted("the service is not connected yet: try again in a moment")
    return service


async def _limit(request: Request) -> None:
    allowance = request.app.state.allowance
    ip = client_ip(request.scope)
    if allowance.wait_seconds(ip):
        most = _PER_SECOND * BURST_SECONDS
        raise Overloaded("requests from this IP address", most + 1, most)
    allowance.use(ip)


async def _authorise(
    request: Request,
    given: Annotated[HTTPAuthorizationCredentials | None, Depends(HTTPBearer(auto_error=False))],
) -> None:
    if not (given and secrets.compare_digest(given.credentials.encode(), request.app.state.token)):
        raise BadApiKey(
            "this request needs the KYC provider's token, which is in the file that"
            " RACKSTREAM_ADMISSIONS_TOKEN_FILE names"
        )


public = APIRouter(prefix="/v1/public", dependencies=[Depends(_limit)], include_in_schema=False)
provider = APIRouter(
    prefix="/v1/applications", dependencies=[Depends(_authorise)], tags=["provider"]
)
operations = APIRouter(tags=["operations"])


def create_app(service: Admissions, token: str) -> FastAPI:
    """Create the service's web application. The KYC provider authenticates with `token`."""
    app = make_app(
        title="Rackstream admissions",
        summary="Lets a KYC provider decide investors' applications.",
        routers=(public, provider, operations),
    )
    app.state.service, app.state.token = service, token.encode()
    app.state.allowance = Allowance(_PER_SECOND)
    return app


async def _body[Body: Model](request: Request, model: type[Body]) -> Body:
    """Parse a body of limited size. FastAPI's own parser has no limit."""
    try:
        return model.model_validate_json(await read_body(request, _MAX_BODY_BYTES))
    except ValidationError as error:
        first = error.errors()[0]
        raise InvalidInput(f"{''.join(map(str, first['loc'])) or 'body'}: {first['msg']}") from None


def _own(service: Admissions, application: Application) -> OwnApplication:
    url = service.check_url and service.check_url.replace("{code}", application.code)
    return OwnApplication.from_record(application, check_url=url)


async def _for_provider(service: Admissions, application: Application) -> ApplicationModel:
    known = None
    if application.investor_id is None:
        known = await service.platform.identity.attestation_of(application.wallet)
    return ApplicationModel.from_record(
        application,
        investor_id=application.investor_id or (known and known.investor_id),
        # A revocation sets `expires_at` to 0.
        is_revoked=known is not None and not known.expires_at,
    )


@public.post("/terms")
async def post_terms(request: Request) -> Terms:
    return Terms.from_record(_service(request))


@public.post("/challenge")
async def post_challenge(request: Request) -> dict[str, str]:
    body = await _body(request, WishBody)
    wish = Wish(body.kind, parse_address(body.wallet, "wallet"), body.cluster_id)
    message = _service(request).sign_in.challenge(wish, body.origin)
    return {"nonce": message.nonce, "message": message.prepare_message()}


@public.post("/application")
async def post_application(request: Request) -> OwnApplication:
    service = _service(request)
    body = await _body(request, SignedBody)
    wish = await service.sign_in.verify(body.nonce, bytes.fromhex(body.signature[2:]))
    return _own(service, await service.decisions.apply(wish, client_ip(request.scope)))


@public.post("/status")
async def post_status(request: Request) -> OwnApplication:
    """Get an application's state. This is a POST, to keep the secret code out of logged URLs."""
    service = _service(request)
    body = await _body(request, CodeBody)
    return _own(service, await service.decisions.get(body.code))


@provider.get("", summary="Applications for admission, oldest first")
async def get_applications(
    request: Request, state: State | None = None, since: Annotated[int, Field(ge=0, le=2**40)] = 0
) -> list[ApplicationModel]:
    """Lists the applications made since the Unix time `since`. A pending application with an
    `investorId` is a renewal, unless it `isRevoked`."""
    service = _service(request)
    found = await service.store.find(kind="admission", since=since, state=state)
    return [await _for_provider(service, application) for application in found]


@provider.get("/{code}", summary="Get an application for admission")
async def get_application(request: Request, code: _Code) -> ApplicationModel:
    """Returns an application, with the wallet to confirm during the applicant's identity check."""
    service = _service(request)
    for application in await service.store.find(code=code, kind="admission"):
        return await _for_provider(service, application)
    raise NotFound("there is no application with this code", value=code)


@provider.post("/{code}/approval", summary="Approve an application")
async def post_approval(request: Request, code: _Code, body: ApprovalBody) -> ApplicationModel:
    """Stores the approval and returns at once. The service then admits the wallet on chain."""
    investor_id = bytes.fromhex(body.investor_id[2:]) if body.investor_id else None
    group = InvestorClass[body.investor_class.upper()]
    approval = Approval(
        investor_id=investor_id,
        country=parse_country(body.country),
        investor_class=group,
        days=body.days,
        add_wallet=body.add_wallet,
        allow_contract=body.allow_contract,
        reinstate=body.reinstate,
    )
    service = _service(request)
    return await _for_provider(service, await service.decisions.approve(code, approval))


@provider.post("/{code}/rejection", summary="Reject an application")
async def post_rejection(request: Request, code: _Code) -> ApplicationModel:
    rejected = await _service(request).decisions.reject(code)
    return ApplicationModel.from_record(rejected, is_revoked=False)


operations.get("/livez", summary="Liveness")(get_livez)


@operations.get("/readyz", summary="Readiness", responses={503: {}})
async def get_readyz(request: Request) -> Response:
    service: Admissions = request.app.state.service
    failures = await service.failures()
    content = {"isReady": not failures, "provider": service.address, "failures": failures}
    return JSONResponse(content, status_code=503 if failures else 200)


@operations.get(
    "/metrics",
    summary="Prometheus metrics",
    responses=documents("text/plain"),
    response_class=Response,
)
async def get_metrics(request: Request) -> Response:
    return Response(request.app.state.service.metrics.text(), media_type=CONTENT_TYPE)
