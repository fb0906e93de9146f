"""Stops a command between two of its transactions."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from ape.contracts import ContractInstance

from rackstream.chain.client import ChainClient
from rackstream.chain.plan import Step
from rackstream.chain.signer import AccountSigner
from rackstream.domain.errors import ChainError


@contextmanager
def stopping_before(contract: ContractInstance) -> Iterator[None]:
    """Make commands fail before they sign a call of this contract."""
    submit = AccountSigner.submit

    async def submit_or_stop(signer: AccountSigner, client: ChainClient, step: Step) -> Any:
        if step.to == contract.address:
            raise ChainError("the command was stopped")
        return await submit(signer, client, step)

    with patch.object(AccountSigner, "submit", submit_or_stop):
        yield
