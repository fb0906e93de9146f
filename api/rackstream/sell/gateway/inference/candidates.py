"""Tracks the servers that may still take a request, while one after another turns it down.

| a server | the request goes on to |
|---|---|
| fails, or is busy | any other server |
| does not support tools | any other server |
| finds the prompt too long | the servers whose context is longer, or unknown |
| rejects it for another reason | no other server: the request is invalid |
"""

from rackstream.sell.gateway.inference.answers import CONTEXT_EXCEEDED, lacks_tools
from rackstream.sell.gateway.inference.fleet import Choice, ServedModel
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.request import InferenceRequest
from rackstream.sell.gateway.inference.upstream import ServerState, Upstream, UpstreamAnswered


class Candidates:
    """One request's servers, best first. Those whose context is known to be too small for the
    prompt are left out, unless none would remain. `busy` has those that said they were full."""

    def __init__(self, info: ModelInfo, request: InferenceRequest, choices: list[Choice]) -> None:
        self._info = info
        self._request = request
        self._failed: list[ServedModel] = []
        self.busy: list[Upstream] = []
        if tokens := request.counted_input:
            fitting = [choice for choice in choices if self._may_hold(choice.served, tokens)]
            choices = fitting or choices
        self.untried = {choice.served.upstream: choice for choice in choices}

    def has_more(self) -> bool:
        """Whether an untried server is worth waiting for."""
        return any(server.state is not ServerState.DOWN for server in self.untried)

    def is_movable(self) -> bool:
        """Whether an untried server takes requests now."""
        return any(server.takes_requests for server in self.untried)

    def take(self, server: Upstream) -> Choice:
        return self.untried.pop(server)

    def failed(self, served: ServedModel, *, is_busy: bool = False) -> None:
        """Record a server that could not answer now, but may be able to later."""
        self._failed.append(served)
        if is_busy:
            self.busy.append(served.upstream)

    def rejected(self, served: ServedModel, error: UpstreamAnswered) -> None:
        """Drop the servers that would reject the request as `served` did. Raises `error` if that
        leaves none, not even one that has failed: only then must the customer change the request.
        """
        if error.reason == CONTEXT_EXCEEDED:
            tokens = (self._info.context_tokens(served) or 0) + 1
            self._failed = [other for other in self._failed if self._may_hold(other, tokens)]
            self.untried = {
                server: choice
                for server, choice in self.untried.items()
                if self._may_hold(choice.served, tokens)
            }
        elif not (self._request.fields.get("tools") and lacks_tools(error.message)):
            raise error
        if not (self.untried or self._failed):
            raise error

    def _may_hold(self, served: ServedModel, tokens: int) -> bool:
        context_tokens = self._info.context_tokens(served)
        return context_tokens is None or tokens <= context_tokens
