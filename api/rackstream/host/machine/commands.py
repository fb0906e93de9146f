"""Defines the commands that set up and run the services configured in `rackstream.toml`."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial, wraps
from pathlib import Path
from typing import Any, Final

import click

from rackstream.base.files.presence import exists, is_dir
from rackstream.host.machine import permissions
from rackstream.host.machine.environment import adopt_environment
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import SETTINGS, Group, PlainCommand
from rackstream.kit.cli.options import InputFile, SixDecimals, Wallet, json_option

_KEYS: Final = ("api", "keeper", "gas", "agent", "reporter", "gateway", "admissions", "owner")


class _MachineFile(InputFile):
    """If the file is not readable, the command's own error names the repair."""

    def __init__(self) -> None:
        super().__init__()
        self.readable = False


def _enter_machine(ctx: click.Context, path: Path) -> None:
    """Use the machine's environment, and leave its files to its user, until the command ends."""
    adopt_environment(ctx, path.parent)
    if ctx.command is not init:
        ctx.with_resource(permissions.acting_for_owner(path))


def _in_machine(ctx: click.Context, _: click.Parameter, path: Path) -> Path:
    if not ctx.resilient_parsing:
        _enter_machine(ctx, path)
    return path


def prepare_check(ctx: click.Context, path: Path, module: str) -> None:
    """Give `rackstream MODULE check` the settings of the machine's service."""
    from rackstream.host.machine import programs
    from rackstream.host.machine.checks import damage

    _enter_machine(ctx, path)
    with damage.naming_remedies(path):
        programs.adopt_settings(path, module)


def _naming_remedies(command: Callable[..., None]) -> Callable[..., None]:
    @wraps(command)
    def run(path: Path, **options: Any) -> None:
        from rackstream.host.machine.checks.damage import naming_remedies

        with naming_remedies(path):
            command(path=path, **options)

    return run


_yes_option: Final = click.option("--yes", "-y", is_flag=True, help="Do not ask for confirmation.")
_file_option: Final = click.option(
    "--file",
    "path",
    type=_MachineFile(),
    default="rackstream.toml",
    show_default=True,
    callback=_in_machine,
    help="The configuration file. Keys and data are in its folder.",
)


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@click.option("--rpc-url", metavar="URL", help="A node of the chain that keeps past events.")
@click.option(
    "--platform",
    metavar="own|URL|FOLDER",
    help="The address or the deployment record of the platform to join. Default: your own.",
)
@click.option(
    "--as",
    "party",
    type=click.Choice(["operator", "founder", "reporter", "node"]),
    default="operator",
    show_default=True,
    help="An operator runs GPUs. A founder runs a platform's pages, keeper and admissions. A node"
    " is an additional machine of the cluster --cluster.",
)
@click.option(
    "--cluster",
    "cluster_id",
    type=click.IntRange(1, 2**32 - 1),
    metavar="ID",
    help="Operate this cluster, such as an offered one. Default: register your own.",
)
@click.option(
    "--cluster-file",
    type=InputFile(),
    help="Register the cluster of this file, such as one from `cluster template --owned`.",
)
@click.option("--url", metavar="URL", help="The https URL of your gateway, pages or reporter.")
@click.option("--stablecoin", type=Wallet(), help="For a founder. Default: a new test dollar.")
@click.option("--safe", type=Wallet(), help="For a founder: a Safe that gets all roles.")
@click.option(
    "--reporter",
    "reporters",
    metavar="URL",
    multiple=True,
    help="A reporter of that platform. Name all of them. Default: the published ones.",
)
@click.option(
    "--model-server",
    "model_servers",
    metavar="URL",
    multiple=True,
    help="A running server with OpenAI's API, whose models to sell. Repeatable.",
)
@click.option("--api-key-file", type=InputFile(), help="A file with the model servers' API key.")
@click.option(
    "--input-price",
    type=SixDecimals(),
    default="0.20",
    show_default=True,
    help="Dollars per million input tokens.",
)
@click.option(
    "--output-price",
    type=SixDecimals(),
    default="0.80",
    show_default=True,
    help="Dollars per million output tokens.",
)
@click.option("--name", help="The name of the cluster's share. Default: the folder's.")
@click.option(
    "--gpu", metavar="MODEL", help="The GPU model, such as H100. Default: what the driver reports."
)
@click.option("--prometheus", metavar="URL", help="Measure a whole fleet through its Prometheus.")
@click.option(
    "--selector", metavar="LABELS", help="""Labels that select the GPUs: 'cluster="a"'."""
)
@click.option("--token-file", type=InputFile(), help="A file with a bearer token for Prometheus.")
@click.option("--dcgm-url", metavar="URL", help="Measure through NVIDIA's dcgm-exporters.")
@click.option("--amd-url", metavar="URL", help="Measure through AMD's Device Metrics Exporters.")
@click.option(
    "--push",
    metavar="COUNT|FILE",
    help="Post the readings yourself, for this many GPUs or for the UUIDs in this file.",
)
@click.option(
    "--watts",
    metavar="measured|WATTS",
    help="For --push: the readings have measured watts, or a busy GPU draws this many. Required"
    " with real money.",
)
@click.option(
    "--account",
    metavar="ALIAS",
    help="An account of yours to own the cluster. Default: a new key with its password on disk.",
)
@_file_option
@_yes_option
def init(path: Path, **given: Any) -> None:
    """Set up this folder: write rackstream.toml, the keys and an operator's list of GPUs.

    The command sends no transactions. If you run it in a terminal without --rpc-url, it prompts for
    the chain's node, the platform and the model server.
    """
    import asyncio

    from rackstream.host.machine import scaffold
    from rackstream.host.machine.config import OWN_PLATFORM

    if exists(path):
        raise click.ClickException(f"{path} already exists: edit it, then run `rackstream apply`")
    if given["rpc_url"] is None:
        if not sys.stdin.isatty():
            raise click.UsageError("--rpc-url is required")
        _ask(given, OWN_PLATFORM)
    given["platform"] = given["platform"] or OWN_PLATFORM
    given["name"] = given["name"] or path.resolve().parent.name or "GPU cluster"
    _check_platform(given, given["platform"] == OWN_PLATFORM)
    _check_party(given)
    if not all(url.startswith(("http://", "https://")) for url in given["reporters"]):
        raise click.UsageError("--reporter must begin with http:// or https://")
    sources = [name for name in ("prometheus", "dcgm_url", "amd_url", "push") if given[name]]
    if len(sources) > 1:
        raise click.UsageError(
            "--push, --prometheus, --dcgm-url and --amd-url cannot be used together"
        )
    if given["watts"] and not given["push"]:
        raise click.UsageError("--watts needs --push")
    if (given["selector"] or given["token_file"]) and not given["prometheus"]:
        raise click.UsageError("--selector and --token-file need --prometheus")
    with _file_errors(path):
        asyncio.run(scaffold.create(path.resolve(), scaffold.Answers(**given), click.echo))


def _check_platform(given: dict[str, Any], is_own: bool) -> None:
    """Expand `--platform` to the platform file's URL, and check that it fits the role."""
    from rackstream.chain.record.directory import PLATFORM_FILE_PATH, file_url

    party = given["party"]
    if not is_own and (party == "node" or not given["reporters"]):
        given["platform"] = file_url(given["platform"])
    is_published = "://" in given["platform"] and given["platform"].endswith(PLATFORM_FILE_PATH)
    joins = party == "reporter" or given["cluster_id"]
    if party == "founder" and not is_own:
        raise click.UsageError("--as founder and --platform cannot be used together")
    if joins and is_own:
        raise click.UsageError("name the platform to join with --platform")
    if not (is_own or is_published or given["reporters"]):
        raise click.UsageError(
            "the reporters' URLs cannot be looked up from this --platform value: add --reporter URL"
        )


def _check_party(given: dict[str, Any]) -> None:
    """Reject options that do not fit the role in `--as`."""
    party = given["party"]
    has_no_gpus = party in ("founder", "reporter")
    if given["cluster_file"] and (party != "operator" or given["cluster_id"]):
        raise click.UsageError("--cluster-file cannot be used with --as or --cluster")
    if party == "node":
        _check_node(given)
    if has_no_gpus and not given["url"]:
        raise click.UsageError(f"--as {party} needs --url")
    if has_no_gpus and (given["cluster_id"] or given["model_servers"]):
        raise click.UsageError(f"--cluster and --model-server do not apply to --as {party}")
    if has_no_gpus and given["push"]:
        raise click.UsageError(f"--push does not apply to --as {party}")
    if party == "operator" and given["url"] and not given["model_servers"]:
        raise click.UsageError("--url needs --model-server")
    if party != "founder" and (given["stablecoin"] or given["safe"]):
        raise click.UsageError("--stablecoin and --safe apply only to --as founder")


def _check_node(given: dict[str, Any]) -> None:
    if not given["cluster_id"]:
        raise click.UsageError("--as node needs --cluster")
    if (given["push"] or "").isdecimal():
        raise click.UsageError("a node's GPUs need names of their own: give --push a file of UUIDs")
    if given["account"] or given["model_servers"] or given["url"]:
        raise click.UsageError(
            "a node only measures GPUs: leave out --account, --model-server and --url"
        )


def _ask(given: dict[str, Any], own: str) -> None:
    """Prompt for the main options of `init`, and store the answers in `given`."""

    def urls(question: str, default: str | None = None) -> list[str]:
        answer: str = click.prompt(question, default, show_default=False, err=True)
        return answer.replace(",", " ").split()

    given["rpc_url"] = click.prompt("URL of a node of the chain", err=True).strip()
    if given["party"] == "founder":
        return
    question = "Address of the platform to join, or your own on a test network"
    if not given["platform"]:
        given["platform"] = click.prompt(question, own, err=True).strip()
    if given["platform"] != own and not given["reporters"]:
        given["reporters"] = urls("URLs of its reporters (empty for the published ones)", "")
    if not given["model_servers"] and given["party"] == "operator":
        given["model_servers"] = urls("URL of your model server (empty for none)", "")


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@_file_option
@_yes_option
@click.option("--dry-run", is_flag=True, help="Check and show the next steps; send nothing.")
@click.option("--find-gpus", is_flag=True, help="First add the new GPUs that the agent sees.")
@click.option(
    "--add-gpus",
    "node_files",
    type=InputFile(),
    multiple=True,
    help="First add the GPUs of a node's gpus.json. Repeatable.",
)
@click.option(
    "--replace-node",
    "replaced_nodes",
    type=(str, InputFile()),
    multiple=True,
    metavar="OLD FILE",
    help="First replace a node's GPUs and key with those in a node's gpus.json. OLD is the old"
    " agent's address, or the UUID of one of its GPUs. Repeatable.",
)
@click.option(
    "--remove-node",
    "removed_nodes",
    multiple=True,
    metavar="OLD",
    help="First remove all GPUs of a node, named as for --replace-node. Repeatable.",
)
@click.option(
    "--replace-gpu",
    "replaced_gpus",
    type=(str, str),
    multiple=True,
    metavar="OLD NEW",
    help="First replace a GPU with another in the same machine, by their UUIDs. Repeatable.",
)
@click.option(
    "--remove-gpu",
    "removed_gpus",
    multiple=True,
    metavar="UUID",
    help="First remove one GPU. Repeatable.",
)
@click.option(
    "--keep-gpus",
    is_flag=True,
    help="Register gpus.json even if it is older than the registered list of GPUs.",
)
@json_option
@_naming_remedies
def apply(
    path: Path, yes: bool, dry_run: bool, is_json: bool, keep_gpus: bool, **changes: Any
) -> None:
    """Send the transactions that make the chain match rackstream.toml.

    Run it again after an interruption or an edit. If the platform's registrar must act first, it
    prints instructions and exits with status 1.
    """
    import asyncio

    from rackstream.host.machine import apply, config
    from rackstream.host.machine.gpus import gpu_changes
    from rackstream.kit.cli.run import Mode, start
    from rackstream.own.clusters.gpu_differences import describe_difference

    file = config.read(path)
    say = partial(click.echo, err=True)
    wanted = gpu_changes.GpuChanges(**changes) if any(changes.values()) else None
    old_agent = None
    if wanted and (dry_run or file.is_node or file.listed is None):
        changed = asyncio.run(gpu_changes.changed_manifest(file, wanted, say))
        for line in describe_difference(file.gpus, changed.gpus, changed.models):
            say(line)
        if dry_run:
            say(f"{file.manifest.name} was not changed.")
            return
        changed.save(file)
        old_agent = changed.gpus.gpus[0].agent
    if file.is_node:
        say(f"A node sends no transactions. {gpu_changes.node_steps(old_agent)}")
        return
    if file.platform is None:
        needs = Needs("the owner", has_account=True, check="none")
    else:
        needs = Needs("the owner", has_account=True, check="sources")
    applying = partial(apply.apply, config=file, changes=wanted, keeps_gpus=keep_gpus)
    start(file.connection, Mode(yes, dry_run, is_json), needs, applying)


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@_file_option
@click.option("--systemd", is_flag=True, help="Print a systemd unit for this command instead.")
@click.option("--caddyfile", is_flag=True, help="Print Caddy's configuration for TLS instead.")
@_naming_remedies
def serve(path: Path, systemd: bool, caddyfile: bool) -> None:
    """Run the services in rackstream.toml, restart those that die, and refill their gas.

    A service's environment variable, such as RACKSTREAM_GATEWAY_PORT, overrides the file.
    """
    from rackstream.host.machine import config, proxy, serve

    file = config.read(path)
    if caddyfile and not systemd:
        click.echo(proxy.caddyfile(file))
        return
    user = permissions.serving_user(partial(click.echo, err=True))
    if systemd:
        click.echo(serve.systemd_unit(file, user))
        return
    if user:
        click.echo(f"The services run as {user.name}, who owns {file.path.name}.")
        permissions.become(user)
    with suppress(KeyboardInterrupt):
        serve.serve(file, click.echo)


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@_file_option
@json_option
@_naming_remedies
def status(path: Path, is_json: bool) -> None:
    """Show this machine's services, GPUs, URLs, node, gas, reports, duties, disk and backup.

    Each problem comes with a suggested fix. Exits with status 1 if there is a problem. For the
    contracts, see `rackstream platform status`.
    """
    import asyncio
    import json

    from rackstream.host.machine import config, status

    findings = asyncio.run(status.examine(config.read(path)))
    is_well = not any(finding.remedy for finding in findings)
    checks = [
        {
            "subject": row.subject,
            "text": row.text,
            "remedy": row.remedy,
            "result": row.verdict.name.lower(),
        }
        for row in findings
    ]
    if is_json:
        click.echo(json.dumps({"isWell": is_well, "checks": checks}, indent=2))
    else:
        click.echo("\n".join(map(str, findings)))
    sys.exit(0 if is_well else 1)


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@click.argument("target", type=click.Path(), required=False)
@click.option(
    "--keep",
    type=click.IntRange(1),
    metavar="COUNT",
    help="Then delete all but the newest COUNT backups in that folder. Default: delete none.",
)
@_file_option
@_naming_remedies
def backup(target: str | None, keep: int | None, path: Path) -> None:
    """Back up keys, files and databases to TARGET. `serve` can keep running.

    TARGET is a file or a folder, preferably on another disk. End a new folder's name with a slash.
    The default is backups/ beside rackstream.toml. In a folder, each backup gets a timestamp as its
    name. Backups are encrypted with the password in keys/backup.password. The first backup creates
    that file.
    """
    from rackstream.host.machine import backup, config
    from rackstream.host.machine.checks import damage
    from rackstream.kit.processes import stopped_by_signals

    file = config.read(path)
    target = target or f"{file.path.with_name('backups')}/"
    archive = Path(target)
    names_folder = target.endswith(("/", "/."))
    if is_dir(archive) or (names_folder and not exists(archive)):
        archive /= time.strftime("%Y-%m-%dT%H%M%SZ.tar", time.gmtime())
    wants_several = names_folder or keep is not None
    if wants_several and not archive.match(backup.DEFAULT_NAMES):
        click.echo(
            f"warning: {archive} is one file, which each backup overwrites. To keep several"
            " backups, name another folder, with a slash at its end",
            err=True,
        )
    with _file_errors(archive), damage.naming_permissions(path), stopped_by_signals():
        backup.create(file, archive, click.echo)
        if keep is not None:
            backup.prune(archive.parent, keep, click.echo, damage.needed_backups(path.parent))


@click.command(cls=PlainCommand, context_settings=SETTINGS)
@click.argument("source", type=InputFile())
@click.option(
    "--password-file", type=InputFile(), default="keys/backup.password", show_default=True
)
@click.option("--files-only", is_flag=True, help="Restore keys and files, but keep the databases.")
@_yes_option
def restore(source: Path, password_file: Path, files_only: bool, yes: bool) -> None:
    """Restore the backup SOURCE into this folder, and show how much money may be lost.

    The databases are replaced, and missing or damaged keys and files are restored. Running services
    stop meanwhile. A folder that belongs to another chain, platform or cluster is refused.
    """
    import asyncio

    from rackstream.host.machine import backup
    from rackstream.host.machine.checks import damage

    path = Path.cwd() / "rackstream.toml"
    _enter_machine(click.get_current_context(), path)

    def ask() -> None:
        if not yes:
            click.confirm("Restore?", abort=True, err=True)

    with _file_errors(path.parent), damage.naming_permissions(path):
        asyncio.run(
            backup.restore(
                source, password_file, Path.cwd(), ask, click.echo, files_only=files_only
            )
        )


@click.group(cls=Group, context_settings=SETTINGS)
def key() -> None:
    """Manage this machine's keys."""


@key.command("replace")
@click.argument("name", type=click.Choice(_KEYS))
@click.option("--to", metavar="ALIAS", help="For owner: an account of yours. Default: a new key.")
@_file_option
@_yes_option
@click.option("--dry-run", is_flag=True, help="Show what it would do; change nothing.")
@_naming_remedies
def replace_key(name: str, to: str | None, path: Path, yes: bool, dry_run: bool) -> None:
    """Replace a key, even a stolen one. It first shows the effect on customers and money."""
    from rackstream.host.machine import apply, config, replacement
    from rackstream.kit.cli.run import Mode, start

    if to is not None and name != "owner":
        raise click.UsageError("--to applies only to the owner key")
    if to is not None and to.endswith(".json"):
        to = str(Path(to).resolve())
    file = config.read(path)
    if file.is_node:
        replacement.replace_node_key(file, name, Mode(yes, dry_run), click.echo)
        return
    needs = Needs("the owner", has_account=True)
    key_name = "session" if name == "api" else name
    replacing = partial(replacement.replace_key, name=key_name, to=to)
    start(file.connection, Mode(yes, dry_run), needs, lambda run: replacing(run, file))
    if not dry_run:
        file = config.read(path)
        applying = partial(apply.apply, config=file, signs_prices=name == "owner")
        start(file.connection, Mode(yes), needs, applying)


@contextmanager
def _file_errors(target: Path) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise click.ClickException(f"{error.filename or target}: {error.strerror}") from error
