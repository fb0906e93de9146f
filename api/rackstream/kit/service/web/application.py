"""Creates a service's web application, with error documents, request log and documentation."""

from collections.abc import Mapping, Sequence
from functools import cache
from itertools import product
from typing import Any

from fastapi import APIRouter, FastAPI
from fastapi.responses import RedirectResponse
from fastapi.routing import APIRoute
from fastapi_offline import FastAPIOffline

from rackstream.kit.service.web import problems
from rackstream.kit.service.web.openapi import ProblemModel
from rackstream.kit.service.web.request_log import RequestLog


def make_app(
    *,
    title: str,
    summary: str,
    routers: Sequence[APIRouter],
    description: str = "",
    tags: Sequence[Mapping[str, str]] = (),
    definitions: Mapping[str, Any] | None = None,
    for_openai_clients: bool = False,
) -> FastAPI:
    """Create a FastAPI application. Its `/docs` page loads nothing from other hosts.

    `definitions` are extra schemas for the documentation, which FastAPI cannot find in the
    endpoints. `for_openai_clients` adds an error object in OpenAI's format to every error response.
    """
    app = FastAPIOffline(
        title=title,
        version="1",
        summary=summary,
        description=description,
        openapi_tags=[dict(tag) for tag in tags],
        license_info={"name": "MIT", "identifier": "MIT"},
        static_url="/docs/static",
        swagger_ui_parameters={"tryItOutEnabled": True, "validatorUrl": None},
        redoc_url=None,
        # An unknown path gives 404. A redirect would lead to the host in the request's Host header.
        redirect_slashes=False,
        # FastAPI would look for OpenTelemetry's exporters at each request.
        telemetry={"tracing": False, "metrics": False, "logs": False},
    )
    for router in routers:
        add_routes(app, router)
    problems.install(app, for_openai_clients=for_openai_clients)
    app.add_middleware(RequestLog)
    _add_definitions(app, definitions or {})
    app.add_api_route("/", lambda: RedirectResponse("/docs"), include_in_schema=False)
    return app


async def get_livez() -> dict[str, bool]:
    """Returns 200 as long as the process is running."""
    return {"isAlive": True}


def add_routes(app: FastAPI, router: APIRouter) -> None:
    """Add a router's routes. `include_router` would slow the first request by re-analysing them."""
    app.routes.extend(router.routes)


def _add_definitions(app: FastAPI, definitions: Mapping[str, Any]) -> None:
    """Add extra schemas to the OpenAPI document. FastAPI includes only the endpoints' models."""
    generate = app.openapi

    @cache
    def openapi() -> dict[str, Any]:
        document = generate()
        known = document.setdefault("components", {}).setdefault("schemas", {})
        known.update(definitions)
        known[ProblemModel.__name__] = ProblemModel.model_json_schema(by_alias=True)
        _restore_examples(app, document)
        return document

    app.openapi = openapi  # type: ignore[method-assign]


def _restore_examples(app: FastAPI, document: dict[str, Any]) -> None:
    """FastAPI drops every null from the document, so examples would lack required fields."""
    for route in app.routes:
        if not isinstance(route, APIRoute) or not route.include_in_schema:
            continue
        declared = route.responses.get(200, {}).get("content", {})
        for method, (media_type, content) in product(route.methods or (), declared.items()):
            if "example" in content:
                answer = document["paths"][route.path_format][method.lower()]["responses"]["200"]
                answer["content"][media_type]["example"] = content["example"]
