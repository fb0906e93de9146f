"""Which reporter's comparison of GPUs is used."""

import json

from rackstream.chain.record.reporter_queries import ReporterQueries
from tests.support.servers.inboxes import Webhook


def comparison():
    return json.dumps({"shared": [], "compared": [1, 2], "missing": []})


async def test_shared_gpus__first_reporter_is_stopped__takes_the_next_answer():
    queries = ReporterQueries(client=None, oracle=None, folder=None, record_url=None)
    with Webhook() as proxy, Webhook(comparison) as healthy, Webhook(comparison) as spare:
        proxy.status = 502
        queries.urls = [proxy.http_url, healthy.http_url, spare.http_url]

        assert (await queries.shared_gpus()).compared == [1, 2]
        assert spare.visits == 0
