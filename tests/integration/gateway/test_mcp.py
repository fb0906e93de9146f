"""`rackstream mcp` as an assistant starts it, with the official SDK's client and a real gateway."""

import os
import re
import sys
from typing import Any

from rackstream.domain.formatting import exact_dollars
from tests.support.gateway.selling import MODEL, USD, until


async def test_mcp__started_by_an_assistant__answers_within_the_limit(gateway_setup, tmp_path):
    """The assistant lists prices, buys an answer and traces its charge. An oversized request then
    fails and costs nothing. After a restart, the charge still counts towards the limit."""
    import mcp

    customer = gateway_setup.customer(number=40, balance_usd6=5 * USD)
    process = mcp.StdioServerParameters(
        command=sys.executable,
        args=["-m", "rackstream", "mcp"],
        env={
            "PYTHONPATH": os.pathsep.join(sys.path),
            "RACKSTREAM_MCP_GATEWAY_URL": gateway_setup.gateway.url,
            "RACKSTREAM_MCP_API_KEY": customer.api_key,
            "RACKSTREAM_MCP_LIMIT_USD": "0.01",
        },
        cwd=tmp_path,
    )
    async with mcp.Client(process) as assistant:

        async def call(tool: str, **arguments: Any) -> str:
            result = await assistant.call_tool(tool, arguments)
            (content,) = result.content
            assert not result.is_error, content.text
            return str(content.text)

        assert f"{MODEL!r}: $0.20 input, $0.80 output per million tokens" in await call(
            "list_models"
        )
        assert "$0.20 to $0.40 input, $0.80 to $1.60 output" in await call("list_clusters")
        answer = await call("ask_model", question="What is a rack?", max_tokens=3)
        assert "The answer is cut off: set a higher max_tokens." in answer
        charged, receipt = re.findall(r"Charged \$([\d.]+), receipt (\w+)\.", answer)[0]
        spending = await call("get_spending")
        assert f"Spent in this session: ${charged} of the limit of $0.01." in spending
        assert f"Receipt {receipt}: ${charged}" in spending
        channel = customer.channel()
        assert f"Balance: {exact_dollars(int(channel['balanceUsd6']))}." in spending
        assert f"This key can pay {exact_dollars(int(channel['roomUsd6']))} now." in spending
        until(lambda: gateway_setup.collected(customer) > 0, "the charge collected")
        trace = await call("trace_payment", receipt_id=receipt)
        assert trace.startswith(f"${charged} for ")
        assert len(trace.splitlines()) > 1

        result = await assistant.call_tool("ask_model", {"question": "?", "max_tokens": 1_000_000})
        assert result.is_error

    process.env["RACKSTREAM_MCP_LIMIT_USD"] = charged
    async with mcp.Client(process) as restarted:
        result = await restarted.call_tool("ask_model", {"question": "?", "max_tokens": 1})
        assert "is left of the spending limit" in result.content[0].text
    assert exact_dollars(gateway_setup.collected(customer)).rstrip("0") == f"${charged}"
