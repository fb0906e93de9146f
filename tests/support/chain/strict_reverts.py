"""Makes `ape.reverts(contract.SomeError, name=value)` check all that it is told.

Ape decodes only the errors of the contract that was called. For an error from a contract behind
it, `reverts` accepts any revert. It also skips arguments that the error does not have.
"""

from ape import chain
from ape.exceptions import ContractLogicError, CustomError
from ape.pytest.contextmanagers import RevertsContextManager
from eth_utils import keccak


def make_reverts_strict() -> None:
    leave = RevertsContextManager.__exit__

    def leave_strictly(self, kind, error, traceback):
        expected = self.expected_message
        if isinstance(expected, type) and isinstance(error, ContractLogicError):
            error = error if isinstance(error, CustomError) else _decoded(error, expected)
            unknown = self.error_inputs.keys() - error.inputs.keys()
            assert not unknown, f"{error.name} has no {sorted(unknown)}"
        return leave(self, kind, error, traceback)

    RevertsContextManager.__exit__ = leave_strictly


def _decoded(error: ContractLogicError, expected: type[CustomError]) -> CustomError:
    selector = "0x" + keccak(text=expected.abi.selector)[:4].hex()
    data = error.revert_message
    assert data.startswith(selector), f"Expected {expected.abi.name} ({selector}), but got {data}"
    ecosystem = chain.provider.network.ecosystem
    inputs = ecosystem.decode_calldata(expected.abi, bytes.fromhex(data.removeprefix(selector)))
    return expected(expected.abi, inputs)
