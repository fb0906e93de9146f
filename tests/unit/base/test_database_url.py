"""URLs of databases as hosting providers print them."""

import pytest
from sqlalchemy import make_url
from sqlalchemy.dialects.postgresql.psycopg import PGDialect_psycopg

from rackstream.base.settings.database_url import parse_database_url

URL_AND_OPTIONS_BY_PROVIDER = {
    "Neon": (
        "postgresql://alex:AbC%2F123@ep-cool-darkness-123456.us-east-2.aws.neon.tech/dbname"
        "?sslmode=require&channel_binding=require&options=endpoint%3Dep-cool-darkness-123456",
        {
            "password": "AbC/123",
            "sslmode": "require",
            "channel_binding": "require",
            "options": "endpoint=ep-cool-darkness-123456",
        },
    ),
    "Supabase": (
        "postgres://postgres.ref:pw@aws-0-eu-west-1.pooler.supabase.com:6543/postgres"
        "?pgbouncer=true&connection_limit=1",
        {"port": 6543, "user": "postgres.ref"},
    ),
    "Heroku": ("postgres://u:pw@ec2-1-2-3-4.compute-1.amazonaws.com:5432/d1", {"dbname": "d1"}),
    "RDS": (
        "postgresql://u:pw@x.eu-west-1.rds.amazonaws.com/d?sslmode=verify-full"
        "&sslrootcert=/etc/ssl/global-bundle.pem",
        {"sslmode": "verify-full", "sslrootcert": "/etc/ssl/global-bundle.pem"},
    ),
    "Aiven": ("postgres://avnadmin:pw@pg-1.aivencloud.com:12691/defaultdb?sslmode=require", {}),
    "JDBC": ("postgresql://u:pw@h/d?ssl=true", {"sslmode": "require"}),
    "Unix socket": (
        "postgresql:///d?host=/run/postgresql",
        {"host": "/run/postgresql", "dbname": "d"},
    ),
    "Azure": (
        "postgres://s.postgres.database.azure.com/d?user=u@s&password=pw",
        {"user": "u@s", "password": "pw"},
    ),
    "SQLAlchemy": ("postgresql+psycopg://u@/d?host=/run/postgresql", {"host": "/run/postgresql"}),
}


@pytest.mark.parametrize("provider", URL_AND_OPTIONS_BY_PROVIDER)
def test_parse_database_url__as_printed__psycopg_gets_its_parameters(provider):
    printed, expected = URL_AND_OPTIONS_BY_PROVIDER[provider]
    _, options = PGDialect_psycopg().create_connect_args(make_url(parse_database_url(printed)))
    assert {name: options[name] for name in expected} == expected
    assert not options.keys() & {"pgbouncer", "connection_limit", "ssl"}


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("mysql://u:secret@h/d", "must start with postgresql://"),
        ("postgresql:u:secret", "must start with postgresql://"),
        ("postgres://u:secret@h:x/d", "port"),
        ("postgres://u:secret@h/d?sslmod=require", "no parameter 'sslmod'"),
        ("postgres://u:?secret@h/d", "must be percent-encoded"),
        ("postgres://u:x?secret@h/d?sslmode=require", "must be percent-encoded"),
    ],
)
def test_parse_database_url__invalid__refused_without_the_password(url, reason):
    with pytest.raises(ValueError, match=reason) as refused:
        parse_database_url(url)
    assert "secret" not in str(refused.value)
