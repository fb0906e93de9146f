"""Features are tested on a recorded deployment, through their planners or their commands."""

from tests.support.recorded import *  # noqa: F403
