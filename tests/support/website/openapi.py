"""A service's OpenAPI document, for schemathesis."""

import schemathesis
from schemathesis.specs.openapi.schemas import OpenApiSchema


def schema_of(url: str) -> OpenApiSchema:
    """Load it from the service at `url`."""
    # Not `schemathesis.toml`, which would be searched in the folders above the checkout too.
    config = schemathesis.Config()
    refusals = config.projects.default.checks.negative_data_rejection
    # Schemathesis does not count 413 as a refusal. It is ours for a list with too many items.
    refusals.expected_statuses = [*refusals.expected_statuses, "413"]
    return schemathesis.openapi.from_url(f"{url}/openapi.json", config=config)
