"""Defines the tables, migrations and queries of the services' PostgreSQL databases."""
