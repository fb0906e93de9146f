"""The web server's client for the public routes of `rackstream admissions`."""

import json

import httpx
from fastapi import Request

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.types import Address


class AdmissionsClient(AsyncLimitedClient):
    def __init__(self, url: str) -> None:
        super().__init__(base_url=f"{url.rstrip('/')}/v1/public", timeout=30)

    async def forward(self, request: Request, step: str, body: bytes) -> httpx.Response:
        """Ask on behalf of the request's visitor. Raises httpx.HTTPError."""
        headers = {"X-Forwarded-For": request.client.host} if request.client else {}
        return await self.post(f"/{step}", content=body, headers=headers)

    async def is_signed_in(self, request: Request, wallet: Address) -> bool:
        """Whether the request has the secret code of an application that `wallet` has signed."""
        if not (code := request.headers.get("X-Sign-In")):
            return False
        try:
            answer = await self.forward(request, "status", json.dumps({"code": code}).encode())
            return bool(answer.json().get("wallet") == wallet)
        except httpx.HTTPError, ValueError:
            return False
