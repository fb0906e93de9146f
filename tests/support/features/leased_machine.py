"""A machine's `rackstream access`, with a hook that records its calls."""

import json

from rackstream.access.access_watch import AccessWatch
from rackstream.access.hook_runner import HookRunner
from rackstream.domain.telemetry.epochs import epoch_start


class LeasedMachine:
    """`access` has the key and the GPUs that the hook admits, by the id of a stay's first lease."""

    def __init__(self, folder, client, deployment, uuids):
        folder.mkdir(exist_ok=True)
        self._folder = folder
        self._deployment = deployment
        self._uuids = uuids
        self.client = client
        self.access = {}

    async def restart_and_poll(self, epoch):
        """Return the ids of the stays whose files were deleted."""
        log = self._folder / "calls"
        log.write_text("")
        command = ["sh", "-c", 'echo "$1 $(cat)" >> "$0"', log]
        self.hook = HookRunner(command, self._folder / "state", timeout_seconds=60)
        place = {"cluster_id": 1, "uuids": self._uuids, "confirmations": 0}
        await AccessWatch(self.client, self._deployment, self.hook, **place).poll(
            epoch_start(epoch)
        )
        deleted = []
        for line in log.read_text().splitlines():
            action, content = line.split(" ", 1)
            grant = json.loads(content)
            if action == "open":
                self.access[grant["leaseId"]] = grant["sshKey"], grant["gpus"]
            else:
                del self.access[grant["leaseId"]]
                deleted.append(grant["leaseId"])
        return deleted
