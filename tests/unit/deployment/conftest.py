"""A recorded deployment, once for each test file."""

from tests.support.recorded import *  # noqa: F403
