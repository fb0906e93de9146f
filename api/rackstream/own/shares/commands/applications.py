"""Defines `rackstream application`, which sends KYC decisions to the admission service."""

import json
import re
from pathlib import Path
from typing import Any

import click

from rackstream.domain.formatting import utc
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import json_option, option_group
from rackstream.own.shares.commands.investors import (
    allow_contract_option,
    attestation_options,
    given_investor_id,
)

application = Noun("application", "List, approve and reject investors' applications for admission.")


_service_options = option_group(
    click.option(
        "--service",
        metavar="URL",
        default="http://127.0.0.1:8600",
        show_default=True,
        help="The admission service.",
    ),
    click.option(
        "--token-file",
        type=click.Path(exists=True, dir_okay=False, path_type=Path),
        envvar="RACKSTREAM_ADMISSIONS_TOKEN_FILE",
        show_envvar=True,
        default="var/admissions.token",
        show_default=True,
        help="The file with the service's token.",
    ),
    json_option,
)


@application.command("list")
@click.option("--all", "is_all", is_flag=True, help="Also list decided applications.")
@_service_options
def list_applications(is_all: bool, **options: Any) -> None:
    """List the pending applications, oldest first: new wallets, renewals and revoked wallets."""
    _ask("GET", "" if is_all else "?state=pending", None, **options)


@application.command()
@click.argument("code")
@_service_options
def view(code: str, **options: Any) -> None:
    """Show an application, with the wallet that the applicant must confirm."""
    _ask("GET", f"/{_checked(code)}", None, **options)


@application.command()
@click.argument("code")
@attestation_options(required=True)
@click.option("--add-wallet", is_flag=True, help="Admit another wallet for an existing investor.")
@click.option("--reinstate", is_flag=True, help="Allow an investor or wallet that was revoked.")
@allow_contract_option
@_service_options
def approve(
    code: str, investor_id: str | None, reference: str | None, salt: str | None, **options: Any
) -> None:
    """Approve an application, which admits its wallet. A renewal needs no new investor id."""
    person = given_investor_id(investor_id, reference, salt)
    names = "country", "investor_class", "days", "add_wallet", "reinstate", "allow_contract"
    body = {name: options.pop(name) for name in names} | {
        "investor_id": person and f"0x{person.hex()}"
    }
    _ask("POST", f"/{_checked(code)}/approval", body, **options)


@application.command()
@click.argument("code")
@_service_options
def reject(code: str, **options: Any) -> None:
    """Reject an application. Its wallet can apply again."""
    _ask("POST", f"/{_checked(code)}/rejection", None, **options)


def _checked(code: str) -> str:
    """Validate an applicant's code, because it becomes part of a URL's path."""
    if not re.fullmatch("[0-9a-fA-F]{20}", code):
        raise click.UsageError(
            f"{code!r} is not an application code, which has 20 hexadecimal digits"
        )
    return code.lower()


def _remark(item: dict[str, Any]) -> str:
    if item["state"] != "pending":
        return item["reason"] or ""
    if item.get("isRevoked"):
        return "REVOKED: an approval needs --reinstate"
    return "renewal" if item["investorId"] else ""


def _ask(
    method: str, path: str, body: object, service: str, token_file: Path, is_json: bool
) -> None:
    """Send a request to the admission service, and print the applications that it returns."""
    import httpx

    from rackstream.base.http.body_limit import BULK_MAX_BYTES
    from rackstream.base.http.limited import LimitedClient

    url = f"{service.rstrip('/')}/v1/applications{path}"
    headers = {b"Authorization": b"Bearer " + b"".join(token_file.read_bytes().split())}
    try:
        with LimitedClient(max_bytes=BULK_MAX_BYTES, timeout=60) as http:
            answer = http.request(method, url, json=body, headers=headers)
        content = answer.json()
    except httpx.HTTPError, httpx.InvalidURL, ValueError:
        raise click.ClickException(
            f"no admission service answers at {service}: start it, or give its URL with --service"
        ) from None
    if answer.is_error:
        raise click.ClickException(str(content.get("detail", answer.status_code)))
    applications = content if isinstance(content, list) else [content]
    lines = [
        f"{item['code']}  {utc(item['createdAt'])}  {item['wallet']}  {item['state']:8}"
        f"  {item['investorId'] or 'new wallet'}  {_remark(item)}".rstrip()
        for item in applications
    ]
    if is_json:
        click.echo(json.dumps(content, indent=2))
    else:
        click.echo("\n".join(lines) or "No applications.")
