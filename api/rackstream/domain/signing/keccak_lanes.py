"""Keccak-f[1600] (FIPS 202, section 3) on eight states at once, in the CPU's vector registers.

No library for Python offers this. The rounds are written for LLVM, which compiles them for this
machine when they are first needed, so Rackstream needs no C compiler and no binary of its own.
"""

import ctypes
from collections.abc import Callable, Sequence
from functools import cache, reduce
from typing import Any, Final

import numpy as np
from llvmlite import binding, ir  # type: ignore[import-untyped]
from numpy.typing import NDArray

WIDTH: Final = 8
"""The number of Keccak states that one vector processes in parallel."""

LANES: Final = 25
"""Words of 64 bits in a state. The lane (x, y) is at x + 5y."""

_ROUNDS: Final = 24
_WORD: Final = ir.IntType(64)
_VECTOR: Final = ir.VectorType(_WORD, WIDTH)


def permute(states: NDArray[np.uint64]) -> None:
    """Apply Keccak-f to each column of `states`, in place and without holding the GIL.

    The array must be contiguous, with `LANES` rows and a multiple of `WIDTH` columns.
    """
    lanes, count = states.shape
    is_plain = states.dtype == np.uint64 and states.flags.c_contiguous and states.flags.writeable
    if lanes != LANES or count % WIDTH or not count or not is_plain:
        raise ValueError(f"expected an array of Keccak states, got {states.dtype}{states.shape}")
    # Two threads may both compile, but only one engine is cached. Keep this call's engine alive.
    function, _engine = _compiled()
    function(states.ctypes.data, count // WIDTH)


@cache
def _compiled() -> tuple[Callable[[int, int], None], object]:
    """Compile the permutation. Returns the function, and the engine that owns its memory."""
    binding.initialize_native_target()
    binding.initialize_native_asmprinter()
    machine = binding.Target.from_triple(binding.get_process_triple()).create_target_machine(
        cpu=binding.get_host_cpu_name(), features=binding.get_host_cpu_features().flatten()
    )
    module = binding.parse_assembly(str(_module()))
    module.verify()
    engine = binding.create_mcjit_compiler(module, machine)
    engine.finalize_object()
    kind = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int64)
    return kind(engine.get_function_address("permute")), engine


def _module() -> ir.Module:
    """Build the LLVM IR of `permute(states, vectors)`, which permutes `WIDTH` states at a time."""
    module = ir.Module()
    table = ir.Constant(ir.ArrayType(_VECTOR, _ROUNDS), list(map(_spread, _round_constants())))
    constants = ir.GlobalVariable(module, table.type, "constants")
    constants.initializer = table
    constants.global_constant = True
    kind = ir.FunctionType(ir.VoidType(), [_VECTOR.as_pointer(), _WORD])
    function = ir.Function(module, kind, "permute")
    states, vectors = function.args
    entry, load, rounds, store, end = (function.append_basic_block() for _ in range(5))

    code = ir.IRBuilder(entry)
    code.branch(load)

    code.position_at_end(load)
    column = _variable(code, _WORD(0), entry)
    rows = [code.add(code.mul(_WORD(lane), vectors), column) for lane in range(LANES)]
    addresses = [code.gep(states, [row]) for row in rows]
    loaded = [code.load(address, align=8) for address in addresses]
    code.branch(rounds)

    code.position_at_end(rounds)
    number = _variable(code, _WORD(0), load)
    before = [_variable(code, lane, load) for lane in loaded]
    after = _round(code, before, code.load(code.gep(constants, [_WORD(0), number]), align=8))
    for variable, lane in zip(before, after, strict=True):
        variable.add_incoming(lane, rounds)
    _count(code, number, _WORD(_ROUNDS), store)

    code.position_at_end(store)
    for lane, address in zip(after, addresses, strict=True):
        code.store(lane, address, align=8)
    _count(code, column, vectors, end)

    code.position_at_end(end)
    code.ret_void()
    return module


def _round(code: ir.IRBuilder, lanes: Sequence[Any], constant: ir.Value) -> list[Any]:
    def rotated(lane: ir.Value, bits: int) -> ir.Value:
        return code.or_(code.shl(lane, _spread(bits)), code.lshr(lane, _spread(64 - bits)))

    # Theta.
    parity = [reduce(code.xor, lanes[x::5]) for x in range(5)]
    effect = [code.xor(parity[x - 1], rotated(parity[(x + 1) % 5], 1)) for x in range(5)]
    mixed = [code.xor(lane, effect[at % 5]) for at, lane in enumerate(lanes)]
    # Rho and pi.
    moved = {(0, 0): mixed[0]}
    x = 1
    y = 0
    for step in range(LANES - 1):
        lane = rotated(mixed[x + 5 * y], (step + 1) * (step + 2) // 2 % 64)
        x, y = y, (2 * x + 3 * y) % 5
        moved[x, y] = lane
    # Chi and iota.
    first, *others = (
        code.xor(moved[x, y], code.and_(code.not_(moved[(x + 1) % 5, y]), moved[(x + 2) % 5, y]))
        for y in range(5)
        for x in range(5)
    )
    return [code.xor(first, constant), *others]


def _round_constants() -> list[int]:
    constants = [0] * _ROUNDS
    register = 1
    for number in range(_ROUNDS):
        for bit in range(7):
            constants[number] |= (register & 1) << (2**bit - 1)
            register = register << 1 ^ (0x171 if register & 0x80 else 0)
    return constants


def _spread(word: int) -> ir.Constant:
    return ir.Constant(_VECTOR, [word] * WIDTH)


def _variable(code: ir.IRBuilder, first: Any, origin: ir.Block) -> ir.PhiInstr:
    """Create a loop variable (phi node) that starts as `first` on entry from block `origin`."""
    variable = code.phi(first.type)
    variable.add_incoming(first, origin)
    return variable


def _count(code: ir.IRBuilder, counter: ir.PhiInstr, limit: ir.Value, then: ir.Block) -> None:
    """Emit a loop's end: increment `counter`, and go to `then` once it reaches `limit`."""
    following = code.add(counter, _WORD(1))
    counter.add_incoming(following, code.block)
    code.cbranch(code.icmp_signed("<", following, limit), counter.parent, then)
