"""A `Web3` whose exceptions name the contracts' errors. web3 itself shows only their bytes."""

from typing import Any

from web3 import Web3
from web3.exceptions import ContractCustomError
from web3.manager import RequestManager

from rackstream.chain.abi import decode_revert
from rackstream.chain.explain import explain


class _NamingRequests(RequestManager):
    def request_blocking(self, *arguments: Any, **options: Any) -> Any:
        try:
            return super().request_blocking(*arguments, **options)
        except ContractCustomError as error:
            if isinstance(error.data, str):
                revert = decode_revert(bytes.fromhex(error.data.removeprefix("0x")))
                # Appended, because programs may read the bytes from the first two arguments.
                error.args += (f"{revert.name}: {explain(revert).sentence}",)
            raise


class NamingWeb3(Web3):
    RequestManager = _NamingRequests
