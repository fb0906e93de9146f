"""Commands are tested on a recorded deployment."""

from tests.support.recorded import *  # noqa: F403
