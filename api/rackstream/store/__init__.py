"""The services' PostgreSQL databases: tables, migrations and queries."""
