"""Builds a paid request that users can paste."""

import json
import shlex
from typing import Final

from rackstream.sell.fleet.model_servers import Kind
from rackstream.simulate.localnet.cluster_setup import MODEL
from rackstream.simulate.localnet.services import GatewayOptions

QUESTION: Final = "What is a rack?"


def example_request(
    gateway: GatewayOptions, key: str, model: str = MODEL, kind: Kind = Kind.CHAT
) -> str:
    url = f"{gateway.url}/v1/chat/completions"
    body = {"model": model, "messages": [{"role": "user", "content": QUESTION}], "max_tokens": 60}
    if kind is Kind.EMBEDDING:
        url = f"{gateway.url}/v1/embeddings"
        body = {"model": model, "input": QUESTION}
    elif kind is Kind.RERANK:
        url = f"{gateway.url}/v1/rerank"
        body = {"model": model, "query": QUESTION, "documents": ["A GPU computes.", "It rains."]}
    given = ["-H", f"authorization: Bearer {key}", "-d", json.dumps(body)]
    return shlex.join(["curl", "-i", url, *given])
