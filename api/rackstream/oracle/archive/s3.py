"""Stores an archive in an S3-compatible bucket: `s3://BUCKET/PREFIX?endpoint=URL&region=NAME`."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from functools import cache
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import parse_qsl, urlsplit

from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from botocore.session import Session

from rackstream.domain.errors import ArchiveUnavailable, ConfigurationError

_CONNECT_SECONDS: Final = 5
_SILENCE_SECONDS: Final = 30

_MISSING_FILE: Final = "NoSuchKey"
"""A missing bucket and a wrong endpoint have the status 404 too, so only this code counts."""

_REMEDIES: Final = {
    "NoSuchBucket": "create the bucket, or correct its name",
    "InvalidObjectState": "the file is in cold storage: have the store retrieve it",
}


@dataclass(frozen=True, slots=True)
class Bucket:
    """An archive in an S3 bucket. `path` has the form `BUCKET/PREFIX`.

    `keys` are the access key and the secret key; if None, requests are anonymous. If `endpoint` is
    None, requests go to Amazon S3.
    """

    path: str
    endpoint: str | None
    region: str
    keys: tuple[str, str] | None = field(repr=False)

    @classmethod
    def at(cls, url: str, keys: tuple[str, str] | None) -> Bucket:
        """Parse an `s3://` URL. Raises ConfigurationError, which omits the URL's secrets."""
        with suppress(ValueError):
            parts = urlsplit(url)
            options = dict(parse_qsl(parts.query, keep_blank_values=True))
            endpoint = options.pop("endpoint", None)
            region = options.pop("region", "us-east-1")
            if (
                parts.scheme == "s3"
                and parts.netloc
                and region
                and "@" not in url
                and not options
                and (endpoint is None or endpoint.startswith(("http://", "https://")))
            ):
                return cls((parts.netloc + parts.path).rstrip("/"), endpoint, region, keys)
        raise ConfigurationError(
            "the archive must be a folder or s3://BUCKET/PREFIX, without access keys. You may"
            " add ?endpoint=https://HOST&region=NAME"
        )

    def read(self, name: str) -> bytes | None:
        # Amazon answers 403 for a missing file too, unless the bucket may be listed.
        with self._connected("s3:GetObject and s3:ListBucket") as store:
            try:
                return bytes(store.get_object(**self._place(name))["Body"].read())
            except ClientError as error:
                if _code_of(error) != _MISSING_FILE:
                    raise
        return None

    def write(self, name: str, content: bytes) -> None:
        with self._connected("s3:PutObject") as store:
            store.put_object(**self._place(name), Body=content)

    def delete(self, name: str) -> None:
        with self._connected("s3:DeleteObject") as store:
            try:
                store.delete_object(**self._place(name))
            except ClientError as error:
                # Amazon answers 204 for a missing file, Google 404.
                if _code_of(error) != _MISSING_FILE:
                    raise

    def _place(self, name: str) -> dict[str, str]:
        bucket, _, key = f"{self.path}/{name}".partition("/")
        return {"Bucket": bucket, "Key": key}

    @contextmanager
    def _connected(self, rights: str) -> Iterator[Any]:
        try:
            yield _client(self)
        except (BotoCoreError, ClientError, ValueError) as error:  # ValueError: a bad endpoint
            remedy = _remedy(error, rights) if isinstance(error, ClientError) else None
            advice = f" ({remedy})" if remedy else ""
            raise ArchiveUnavailable(f"the archive is not available: {error}{advice}") from error


def _code_of(error: ClientError) -> str:
    return str(error.response.get("Error", {}).get("Code"))


def _remedy(error: ClientError, rights: str) -> str | None:
    is_refused = error.response["ResponseMetadata"]["HTTPStatusCode"] == HTTPStatus.FORBIDDEN
    default = f"check the keys: this needs {rights}" if is_refused else None
    return _REMEDIES.get(_code_of(error), default)


@cache
def _client(bucket: Bucket) -> Any:
    # Keys and region are always given, so botocore needs no profile and no metadata service.
    session = Session(dict.fromkeys(("profile", "config_file"), (None, None, None, None)))
    config = Config(
        signature_version="s3v4" if bucket.keys else UNSIGNED,
        connect_timeout=_CONNECT_SECONDS,
        read_timeout=_SILENCE_SECONDS,
        retries={"mode": "standard"},
        ignore_configured_endpoint_urls=True,
        # Other stores reject Amazon's newer checksums. The reporter reads each file back instead.
        request_checksum_calculation="when_required",
        response_checksum_validation="when_required",
    )
    access_key, secret_key = bucket.keys or (None, None)
    return session.create_client(
        "s3",
        bucket.region,
        endpoint_url=bucket.endpoint,
        aws_access_key_id=access_key,
        aws_secret_access_key=secret_key,
        config=config,
    )
