"""Reads the notes that a cluster's officers have appended to their payments.

A Safe's transaction can be relayed by anybody, who can add calldata that its owners did not sign. A
forged note repeats the call, so calls and payments no longer match, and no note is accepted.
"""

from collections.abc import Collection

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.outside_income import unpack_line
from rackstream.domain.revenue.sale_note import SaleNote, find_notes, unpack_note
from rackstream.domain.types import Address


class NoteReader:
    """Reads the notes of payments by `officers`, for the days from `first_day` on. Payments by
    strangers cost no request to the node."""

    def __init__(self, platform: Platform, officers: Collection[Address], first_day: int) -> None:
        self._client = platform.client
        self._waterfall = platform.waterfall
        self._officers = officers
        self._first_day = first_day
        functions = self._waterfall.abi.functions
        self._paddings = {
            functions["receiveIncome"].selector: 0,
            functions["receiveIncomeOver"].selector: 32,
        }

    async def read(self, income: DecodedEvent) -> SaleNote | None:
        """Find the note of an IncomeReceived event. Raises Unavailable or ChainError."""
        line = unpack_line(income.fields["ref"])
        is_too_old = line is not None and line[1].stop <= self._first_day
        if is_too_old or income.fields["payer"] not in self._officers:
            return None
        if (known := self._client.recall("sale note", income.log)) is not None:
            return unpack_note(bytes.fromhex(known))
        calldata = await self._client.calldata(income.log.tx_hash, income.log.block_number)
        note = await self._find(income, calldata)
        self._client.remember("sale note", income.log, note.pack().hex() if note else "")
        return note

    async def _find(self, income: DecodedEvent, calldata: bytes) -> SaleNote | None:
        call = self._arguments_of(income)
        notes = find_notes(calldata, call, self._paddings)
        if not any(notes):
            return None
        # A batch can repeat a call. Each note then belongs to one payment, in order.
        receipt = await self._client.receipt_of(income.log)
        # Each payment's data has another total. Its number would not do, as nodes can get it wrong.
        payments = [
            event.log.data
            for event in self._waterfall.decode_logs(receipt.logs)
            if event.name == income.name and self._arguments_of(event) == call
        ]
        if len(payments) != len(notes) or income.log.data not in payments:
            return None
        return notes[payments.index(income.log.data)]

    def _arguments_of(self, income: DecodedEvent) -> bytes:
        arguments = (income.fields[name] for name in ("clusterId", "amountUsd6", "kind", "ref"))
        return self._waterfall.encode("receiveIncome", *arguments)[4:]
