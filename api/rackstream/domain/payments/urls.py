"""The URL of a gateway or a model server."""


def root_url(url: str) -> str:
    """Remove the `/v1` with which OpenAI's clients are given the URL."""
    return url.rstrip("/").removesuffix("/v1").rstrip("/")
