"""Removes passwords and access keys from URLs before they reach a log, an answer or an error."""

import re
from typing import Final
from urllib.parse import urlsplit

# The part of a URL after its scheme, within a text. Quotation marks and brackets may belong to the
# URL or to the text around it. These patterns take linear time, because the text is untrusted.
_URL: Final = re.compile(r"""://([^\s"<>]*)""")


_HOST: Final = re.compile(r"((?:\[[0-9a-f:.]+\]|[\w.-]+)(?::\d+)?)([^\w@]*)", re.IGNORECASE)


# urllib3 and httpx also write a URL's path alone.
_PATH: Final = re.compile(
    r"""((?:\burl|\blocation|broken by '.{0,200}'): '?)/[^\s"'<>]*""", re.IGNORECASE
)


def host_of(url: str) -> str:
    """Return only a URL's host and port. The path is dropped too, as it may hold an access key.

    Returns "…" if the host cannot be told from a password.
    """
    if _has_unclear_host(url.partition("//")[2]):
        return "…"
    try:
        return urlsplit(url).netloc.rpartition("@")[2]
    except ValueError:
        return "…"


def redacted(text: str) -> str:
    """Return `text` with every URL in it reduced to its scheme and host."""
    return _PATH.sub(r"\1/…", _URL.sub(_without_secrets, text))


def _authority(after_scheme: str) -> str:
    return re.split(r"[/?#]", after_scheme, maxsplit=1)[0]


def _has_unclear_host(after_scheme: str) -> bool:
    """Whether a later @ may end a password that contains a slash."""
    return "@" in after_scheme.removeprefix(_authority(after_scheme))


def _without_secrets(url: re.Match[str]) -> str:
    rest = url[1]
    if _has_unclear_host(rest):
        return "://…"
    _, _, after_login = _authority(rest).rpartition("@")
    match = _HOST.fullmatch(after_login)
    if match is None:
        return "://…"
    # Keep trailing punctuation, which belongs to the text around the URL.
    host, punctuation = match.groups()
    if not punctuation:
        url_length = len(rest.rstrip("'),.;:"))
        punctuation = rest[url_length:]
    return f"://{host}{punctuation}"
