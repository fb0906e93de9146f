"""Makes all connections use the proxies and certificate authorities that the environment names."""

import os
import ssl
from typing import Final
from urllib.parse import SplitResult, urlsplit
from urllib.request import getproxies, getproxies_environment, proxy_bypass

from rackstream.domain.errors import ConfigurationError

_LOOPBACK: Final = ("localhost", "127.0.0.1", "::1")


def proxy_for(url: SplitResult) -> SplitResult | None:
    """Choose a URL's proxy according to `https_proxy`, `http_proxy`, `all_proxy` and `no_proxy`."""
    proxies = getproxies()
    proxy = proxies.get(url.scheme) or proxies.get("all")
    _, _, host_and_port = url.netloc.rpartition("@")
    if not proxy or url.hostname in _LOOPBACK or proxy_bypass(host_and_port):
        return None
    if "://" not in proxy:
        proxy = f"http://{proxy}"
    return urlsplit(proxy)


def proxy_url_for(url: str) -> str | None:
    """Return the proxy's URL for httpx's transports, which do not read the environment."""
    proxy = proxy_for(urlsplit(url))
    return proxy.geturl() if proxy else None


def require_http_proxies() -> None:
    """Raise ConfigurationError if a connection would need a non-HTTP proxy, such as SOCKS."""
    proxies = getproxies_environment()
    if proxies.get("no") == "*":
        return
    if proxies.keys() >= {"http", "https", "all"}:
        # No connection uses `all_proxy` then, but httpx would still fail if it named a SOCKS proxy.
        for name in [name for name in os.environ if name.lower() == "all_proxy"]:
            del os.environ[name]
        del proxies["all"]
    for name in ("https", "http", "all"):
        kind, separator, _ = proxies.get(name, "").lower().partition("://")
        if separator and kind not in ("http", "https"):
            raise ConfigurationError(
                f"the environment variable {name}_proxy names a {kind} proxy, but only HTTP and"
                f" HTTPS proxies work. Set"
                " https_proxy and http_proxy to such a proxy, or set no_proxy=* to connect"
                " directly",
                value=kind,
            )


def share_authorities() -> None:
    """Make all libraries trust the same certificate authorities: those in SSL_CERT_FILE, or else
    the system's. Each library reads its own environment variable, so set each one that is unset."""
    file = os.environ.get("SSL_CERT_FILE") or os.environ.get("REQUESTS_CA_BUNDLE")
    if not file and not os.environ.get("SSL_CERT_DIR"):
        file = ssl.get_default_verify_paths().cafile
    if file:
        for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "AWS_CA_BUNDLE"):
            os.environ[name] = os.environ.get(name) or file


def exempt_loopback() -> None:
    """Add the loopback hosts to `no_proxy`, for this process and its children.

    Otherwise libraries would send local requests to the proxy, which cannot reach this machine.
    """
    if not getproxies_environment():
        return
    listed = os.environ.get("no_proxy") or os.environ.get("NO_PROXY") or ""
    hosts = [host.strip() for host in listed.split(",") if host.strip()]
    if "*" in hosts:
        return
    missing = [host for host in _LOOPBACK if host not in hosts]
    exempt = ",".join(hosts + missing)
    os.environ["no_proxy"] = os.environ["NO_PROXY"] = exempt
