"""Rules for the package's modules: who may use a library, the settings or the environment."""

import ast
from pathlib import Path

from rackstream.base.programs import PROGRAMS
from tests.architecture.tree import (
    PACKAGE,
    files,
    module_name,
    package_imports,
    python_imports,
    python_tree,
    short,
)

WITH_FEATURES = ("oracle", "own", "sell", "finance", "invest")

ALLOWED_IMPORTERS = {
    "ape": ("kit/deployment", "library/bridges/ape_bridge", "cli/network_command", "console"),
    "web3": ("library",),
    "sqlalchemy": ("base/store", "simulate/localnet/postgres"),
    "alembic": ("base/store",),
    "psycopg": ("base/store", "host/machine/postgres", "simulate/localnet/postgres"),
    "fastapi": (
        "kit/service/web",
        "sell/gateway",
        "host/keeper",
        "host/admissions",
        "host/web",
        "kit/web",
        *WITH_FEATURES,
        "simulate/readings/oracle_page",
    ),
    "starlette": (
        "kit/service/web",
        "sell/ngram",
        "sell/gateway",
        "host/web",
        "kit/web",
        *WITH_FEATURES,
    ),
    "uvicorn": ("kit/service/web", "sell/ngram"),
    "jinja2": ("host/web", "kit/web"),
    "matplotlib": (
        "library/reports/days_chart",
        "library/underwriting/heat_map",
        "simulate/demo",
        "simulate/scenario",
    ),
    "mcp": ("client/mcp",),
    "apprise": ("host/notify/destinations", "host/notify/recipients"),
    "pyarrow": ("oracle/archive/parquet",),
    "botocore": ("oracle/archive/s3",),
    "distributed": ("oracle/audit/dask_executor",),
    "openpyxl": ("base/tables", "invest/statement"),
}
"""Libraries that only some packages know."""

ENTRY_POINTS = {
    f"{package.removeprefix('rackstream.').replace('.', '/')}/__main__"
    for package in PROGRAMS.values()
}

CONFIGURED = {
    "host/admissions/service",
    "oracle/app",
    "oracle/server/assembly",
    "oracle/agent/gpu_check",
    "oracle/agent/meters",
    "oracle/agent/preflight",
    "sell/gateway/gateway",
    "sell/gateway/preflight/checks",
    "host/keeper/finders",
    "host/keeper/keeper",
    "oracle/server/preflight",
    "oracle/server/reporter",
    "oracle/server/worker",
    "simulate/readings/stand_in",
    "kit/service/preflight/chain",
    "kit/service/preflight/host",
    "kit/service/runtime",
    "host/web/app",
}
"""They assemble or check a service, and get its whole settings. Components get single values."""

EXPORTING = ("", "chain/contracts", "client", "domain/errors", "base/settings", "base/store/tables")
"""Folders from which names are imported without their module."""


def _sources() -> list[Path]:
    return [path for path in files("api/rackstream", ".py") if path.name != "__init__.py"]


def _is_in(name: str, folders: tuple[str, ...]) -> bool:
    return f"{name}/".startswith(tuple(f"{folder}/" for folder in folders))


def test_settings__of_the_services__are_imported_only_where_a_service_is_assembled():
    importers = {
        module_name(path)
        for path in _sources()
        if any(_is_in(module, ("base/settings",)) for module in package_imports(path))
    }
    loaders = ("base/settings", "kit/service/command", "host/machine")
    assert not {name for name in importers - ENTRY_POINTS - CONFIGURED if not _is_in(name, loaders)}


def test_libraries__restricted_to_some_packages__are_imported_only_there():
    uses = {
        (module_name(path), library)
        for path in _sources()
        for _, module in python_imports(path)
        if (library := module.split(".")[0]) in ALLOWED_IMPORTERS
    }
    assert {library for _, library in uses} == ALLOWED_IMPORTERS.keys()
    wrong = [
        f"{name} imports {library}"
        for name, library in sorted(uses)
        if not _is_in(name, ALLOWED_IMPORTERS[library])
    ]
    assert not wrong


def test_imports__of_the_package__neither_scripts_nor_tests_nor_old_names():
    wrong = [
        f"{short(path)}:{line} imports {module}"
        for folder in ("api/rackstream", "scripts")
        for path in files(folder, ".py")
        for line, module in python_imports(path)
        if module.split(".")[0] in ("api", "tests")
        or (module.split(".")[0] == "scripts" and folder != "scripts")
    ]
    assert not wrong


def test_environment_variables__in_the_package__are_read_only_by_the_listed_packages():
    readers = {
        module_name(path)
        for path in _sources()
        # It only passes the environment on to PostgreSQL, which may need LD_LIBRARY_PATH.
        if path.name != "postgres_programs.py"
        for node in ast.walk(python_tree(path))
        if (isinstance(node, ast.Attribute) and node.attr in ("environ", "getenv", "environb"))
        or (isinstance(node, ast.Name) and node.id in ("environ", "getenv"))
    }
    front_ends = ("cli", "library", "console", "host/machine", "simulate")
    allowed = ("base/settings", "base/http", "kit", *front_ends)
    assert not [name for name in readers if not _is_in(name, allowed)]
    assert not [name for name in readers if _is_in(name, ("kit/service", "kit/index"))]


def test_domain__every_module__imports_no_io_clock_or_randomness():
    forbidden = {
        "asyncio", "datetime", "http", "httpx", "io", "os", "pathlib", "random", "requests",
        "secrets", "shutil", "socket", "sqlite3", "subprocess", "tempfile", "threading", "time",
        "urllib", "uuid",
    }  # fmt: skip
    for_text = {"formatting.py": {"datetime"}, "redaction.py": {"urllib"}}
    wrong = [
        f"{short(path)}:{line} imports {module}"
        for path in files("api/rackstream/domain", ".py")
        for line, module in python_imports(path)
        if module.split(".")[0] in forbidden - for_text.get(path.name, set())
    ]
    assert not wrong


def _is_float(node: ast.AST) -> bool:
    if isinstance(node, ast.Constant):
        return isinstance(node.value, float)
    if isinstance(node, ast.Name):
        return node.id == "float"
    return isinstance(node, ast.BinOp) and isinstance(node.op, ast.Div)


def test_numbers__in_the_domain__are_never_floats():
    wrong = [
        f"{short(path)}:{getattr(node, 'lineno', '?')}"
        for path in files("api/rackstream/domain", ".py")
        # An error can state seconds to wait.
        if path.parent.name != "errors"
        for node in ast.walk(python_tree(path))
        if _is_float(node)
    ]
    assert not wrong


def test_folders__except_migrations__have_at_most_24_modules():
    # Migrations are one numbered sequence, which only grows.
    folders = {path.parent for path in _sources()} - {PACKAGE / "base/store/migrations/versions"}
    module_counts = {short(folder): len(list(folder.glob("*.py"))) for folder in folders}
    assert not {name: count for name, count in module_counts.items() if count > 24}


def test_init_files__unless_they_export_names__contain_only_a_docstring():
    # A feature's file that became a folder offers the same names.
    split = [*PACKAGE.glob("*/*/commands"), *PACKAGE.glob("*/*/messages")]
    exporting = {PACKAGE / folder / "__init__.py" for folder in (*EXPORTING, *split)}
    wrong = [
        short(path)
        for path in files("api/rackstream", "__init__.py")
        if path not in exporting and [type(node) for node in python_tree(path).body] != [ast.Expr]
    ]
    assert not wrong


def test_paths__in_the_package__never_lead_above_it():
    """Where it is installed, there is no repository around it."""
    wrong = [
        f"{short(path)}:{node.lineno}"
        for path in _sources()
        for node in ast.walk(python_tree(path))
        if isinstance(node, ast.Subscript)
        and isinstance(node.value, ast.Attribute)
        and node.value.attr == "parents"
    ]
    assert not wrong
