"""Runs the migrations on the connection from `rackstream.base.store.database.Database.migrate`."""

from alembic import context

from rackstream.base.store.tables import metadata

context.configure(
    connection=context.config.attributes["connection"],
    target_metadata=metadata,
    transaction_per_migration=False,
)
with context.begin_transaction():
    context.run_migrations()
