"""Creates a web3 provider that trusts the same certificates as the library's other connections."""

from typing import Any

import httpx
import requests
from requests.adapters import HTTPAdapter
from web3 import HTTPProvider

from rackstream.base.http.tls import lenient


class _LenientAdapter(HTTPAdapter):
    def __init__(self) -> None:
        super().__init__()
        # urllib3 changes its context, so it cannot have the shared one.
        self._context = lenient(httpx.create_ssl_context())

    def build_connection_pool_key_attributes(self, *arguments: Any, **options: Any) -> Any:
        host, pool = super().build_connection_pool_key_attributes(*arguments, **options)
        return host, {**pool, "ssl_context": self._context}


def provider_for(url: str) -> HTTPProvider:
    session = requests.Session()
    session.mount("https://", _LenientAdapter())
    return HTTPProvider(url, session=session)
