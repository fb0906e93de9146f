"""Reads which clusters' issuers are to be replaced, or have been."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from rackstream.chain import roles
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.contract import first_block
from rackstream.invest.notices import messages
from rackstream.invest.notices.notice import NEWS_SECONDS, Notice
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.clusters.reader.registry import is_issuer_fixed
from rackstream.own.platform.reader import RoleReader


class IssuerReader:
    def __init__(self, platform: Platform, role_reader: RoleReader) -> None:
        self._platform = platform
        self._roles = role_reader
        self._schedules: FollowedEvents | None = None
        if platform.deployment.find("Authority"):
            names = ["OperationScheduled"]
            self._schedules = FollowedEvents(platform.authority, names, first_block(platform))

    async def notices(self, block: Block, cluster_id: ClusterId) -> list[Notice]:
        """Warn of a recent replacement, and of an announced one."""
        appointed = (await self._grant_times(block))[roles.over(roles.ISSUER, cluster_id)]
        notices = []
        if len(appointed) > 1 and appointed[-1] > block.time - NEWS_SECONDS:
            notices.append(messages.new_issuer(cluster_id, appointed[-1], is_done=True))
        if at := (await self.replacements(block)).get(cluster_id):
            notices.append(messages.new_issuer(cluster_id, at, is_done=False))
        return notices

    @cached()
    async def is_fixed(self, block: Block, cluster_id: int) -> bool:
        return await is_issuer_fixed(self._platform, cluster_id, block.number)

    @cached(BLOCKS_KEPT)
    async def _grant_times(self, block: Block) -> defaultdict[int, list[int]]:
        times = defaultdict(list)
        for event in await self._roles.changes(block):
            if event.name == "RoleGranted":
                times[event.fields["roleId"]].append(event.fields["since"])
        return times

    @cached(BLOCKS_KEPT)
    async def replacements(self, block: Block) -> dict[int, int]:
        """Find the clusters whose issuer will be replaced, each with the earliest possible time."""
        platform = self._platform
        found = {}
        events = await self._schedules.until(block.number) if self._schedules else []
        for operation, cluster_id in self._announced(events):
            # The schedule is 0 once the operation is executed, cancelled or expired.
            at = await platform.authority.read("getSchedule", operation, block=block.number)
            if at and not await self.is_fixed(block, cluster_id):
                found[cluster_id] = at
        return found

    def _announced(self, events: Iterable[DecodedEvent]) -> Iterator[tuple[bytes, int]]:
        registry = self._platform.registry
        selector = registry.abi.functions["replaceIssuer"].selector
        for fields in (event.fields for event in events):
            if fields["target"] == registry.address and fields["data"].startswith(selector):
                yield fields["operationId"], int.from_bytes(fields["data"][4:36])
