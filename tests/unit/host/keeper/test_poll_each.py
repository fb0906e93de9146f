"""The keeper's finders take turns in one loop."""

from unittest.mock import AsyncMock

import pytest

from rackstream.host.keeper.keeper import poll_each


@pytest.mark.asyncio
async def test_poll_each__a_finder_crashes__the_later_ones_search_before_it_is_raised():
    broken = AsyncMock()
    later = AsyncMock()
    broken.poll.side_effect = KeyError("broken")
    with pytest.raises(KeyError, match="broken"):
        await poll_each([broken, later])
    later.poll.assert_awaited_once()
