"""Reports the result of a transaction that a visitor's wallet sent.

A receipt's status is not enough: a smart wallet's call can fail inside a transaction that succeeds.
So a call counts as done only if the contract has emitted its event for this account.

The hash from the wallet may never get a receipt: a Safe returns an internal hash, and speeding up a
transaction changes its hash. So while there is no receipt, new blocks are searched for the event,
and for a transaction that cancels the call.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import structlog
from fastapi import Request, Response

from rackstream.chain.abi import STABLECOIN, contract_abi, encode_arguments
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Contract, DecodedEvent
from rackstream.chain.explain import explain
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.simulation import simulate
from rackstream.chain.views import TransactionReceipt
from rackstream.domain.errors import (
    ChainError,
    ContractReverted,
    TransactionRefused,
    UndecodableAnswer,
)
from rackstream.domain.formatting import price
from rackstream.domain.signing.codec import parse_address, parse_digest, to_hex
from rackstream.domain.types import Address
from rackstream.finance.auctions import messages as auction_messages
from rackstream.finance.loans.messages import loans as loan_messages
from rackstream.finance.offerings import messages as offering_messages
from rackstream.finance.votes import messages as vote_messages
from rackstream.invest.portfolios.claims import paid_dues
from rackstream.invest.share_loans import messages as share_loan_messages
from rackstream.invest.share_loans.contract import RepaymentSource
from rackstream.invest.trades.tally import Tally
from rackstream.kit.web.routes import Routes
from rackstream.kit.web.site import parse_block, site_of
from rackstream.kit.web.wallet import parse_clusters, wallet_answer
from rackstream.own.income.plans import claims
from rackstream.sell.leases import messages as lease_messages
from rackstream.sell.payments import messages as payment_messages

EVENTS: Final[Mapping[str, Mapping[str, tuple[str, str | None]]]] = {
    STABLECOIN: {"approve": ("Approval", "owner")},
    "ClusterShare": {
        "claimFor": ("IncomeClaimed", "owner"),
        "setPayee": ("PayeeChanged", "owner"),
        "delegate": ("DelegateChanged", "delegator"),
    },
    "HolderDesk": {"claimMany": ("ClaimSkipped", "owner")},
    "Offering": {
        "subscribe": ("SharesSubscribed", "investor"),
        "withdraw": ("SubscriptionWithdrawn", "investor"),
        "refund": ("InvestorRefunded", "investor"),
    },
    "CapitalProceeds": {"claimCapital": ("CapitalClaimed", "owner")},
    "Facility": {
        "deposit": ("Deposit", "owner"),
        "book": ("ServiceBooked", None),
        "claim": ("LenderPaid", "lender"),
        "repay": ("Repaid", "payer"),
    },
    "Vehicle": {"consent": ("ConsentChanged", "account"), "act": ("CallMade", "actor")},
    "HolderGovernor": {
        "propose": ("ProposalCreated", "proposer"),
        "castVote": ("VoteCast", "voter"),
        "execute": ("ProposalExecuted", None),
        "cancel": ("ProposalCanceled", None),
    },
    "Auction": {
        "enforce": ("BidPlaced", "bidder"),
        "bid": ("BidPlaced", "bidder"),
        "callLast": ("LastCallMade", None),
        "close": ("AuctionClosed", None),
        "expire": ("AuctionExpired", None),
        "withdraw": ("BidWithdrawn", "bidder"),
    },
    "ShareMarket": {
        "post": ("OfferPosted", "maker"),
        "take": ("Traded", None),
        "cancel": ("OfferCancelled", "maker"),
    },
    "Leases": {
        "rent": ("Rented", "lessee"),
        "setKey": ("KeySet", "holder"),
        "end": ("Ended", "holder"),
        "payRefund": ("RefundPaid", "holder"),
        "settle": ("Settled", None),
        "passRent": ("RentPassed", None),
    },
    "Waterfall": {
        "distribute": ("IncomeDistributed", None),
        "release": ("HoldersStreamed", None),
        "withdrawOperatingCost": ("OperatingCostWithdrawn", "operator"),
    },
    "Prepayments": {"release": ("PrepaymentReleased", None)},
    "X402Settler": {"sweep": ("Swept", None), "passOn": ("PassedOn", None)},
    "InferencePayments": {
        "depositFor": ("Deposited", "from"),
        "authorise": ("SessionAuthorised", "payer"),
        "revoke": ("SessionRevoked", "payer"),
        "requestWithdrawal": ("WithdrawalRequested", "payer"),
        "withdraw": ("Withdrawn", "payer"),
        "payRoyalty": ("RoyaltyPaid", "to"),
        "forward": ("IncomeForwarded", None),
    },
    "ShareLoans": {
        "post": ("OfferPosted", "maker"),
        "cancel": ("OfferCancelled", "maker"),
        "buy": ("Sold", "buyer"),
        "borrow": ("Borrowed", None),
        "repay": ("Repaid", None),
        "collect": ("Collected", None),
        "release": ("Released", None),
        "setPrice": ("PriceAsked", None),
        "callLoan": ("Called", None),
        "withdrawCall": ("CallWithdrawn", None),
        "payOwed": ("OwedPaid", "lender"),
        "lower": ("PriceLowered", None),
    },
}
"""For each contract function: the event that proves its success, and the event's field that names
the sender, if any."""

_SUBJECTS: Final[Sequence[str]] = (
    "clusterId",
    "borrower",
    "leaseId",
    "spender",
    "payer",
    "key",
    "gateway",
    "offer",
    "proposalId",
    "data",
)
"""Call arguments that must match the event, if the event has a field of the same name."""

_SEARCHED_BLOCKS: Final = 2_000
"""The maximum number of blocks searched per request. The next request resumes the search."""
_REORG_BLOCKS: Final = 12

_NO_REASON: Final = "The contract gave no reason. The transaction may have had too little gas."
_NO_EFFECT: Final = (
    "It was mined, but did nothing for this account. A smart wallet’s call can fail inside a"
    " transaction that succeeds."
)

_log = structlog.get_logger("rackstream.web")

routes: Final = Routes(Path(__file__).parent)


@dataclass(frozen=True, slots=True)
class ExpectedEvent:
    """An event that would prove a call's success, with the field values that it must have."""

    contract: Contract
    name: str
    fields: Mapping[str, object]

    def matches(self, event: DecodedEvent) -> bool:
        return event.name == self.name and all(
            event.fields.get(name, value) == value for name, value in self.fields.items()
        )

    def in_receipt(self, receipt: TransactionReceipt) -> list[DecodedEvent]:
        return list(filter(self.matches, self.contract.decode_logs(receipt.logs)))

    async def search(self, from_block: int, to_block: int) -> DecodedEvent | None:
        event = self.contract.abi.events[self.name]
        topics = [
            encode_arguments([{"type": kind}], [self.fields[name]]) if name in self.fields else None
            for name, kind in event.indexed
        ]
        logs = await self.contract.client.logs(
            addresses=[self.contract.address],
            topics=[event.topic, *topics],
            from_block=from_block,
            to_block=to_block,
        )
        return next(filter(self.matches, self.contract.decode_logs(logs)), None)


@dataclass(frozen=True, slots=True)
class Call:
    """A call that a page has prepared for `account`. Any `expected` event proves its success."""

    account: Address
    contract: Contract
    arguments: Mapping[str, Any]
    expected: Sequence[ExpectedEvent]


@routes.wallet("/newest-block")
async def get_newest_block(request: Request, address: str) -> Response:
    """Return the newest block and the address's next nonce. The page needs both to find its
    transaction later, even if the wallet replaces it."""
    client = site_of(request).platform.client
    sender = parse_address(address, "address")
    block, nonce = await asyncio.gather(client.block(), client.nonce_of(sender, "pending"))
    return wallet_answer(block=block.number, nonce=nonce)


@routes.wallet("/transaction/{tx_hash}")
async def get_outcome(
    request: Request,
    address: str,
    tx_hash: str,
    to: str,
    data: str,
    sender: str = "",
    nonce: int = 0,
    clusters: str = "",
    units: int = 0,
    usd6: int = 0,
) -> Response:
    """Report the result of the call (`to`, `data`), which a wallet sent as `tx_hash`. While the
    call is pending, the answer has only the block number `since`. The browser's next request
    searches the blocks after that one. The answer for a trade has a `tally`: the last three
    parameters for the order's next transaction."""
    platform = site_of(request).platform
    client = platform.client
    since = parse_block(request.query_params.get("since", ""))
    call = await _parse_call(
        platform, parse_address(address, "address"), parse_address(to, "to"), data
    )
    receipt = await client.receipt(parse_digest(tx_hash, "transaction"))
    if receipt is None:
        last = min((await client.block()).number, since + _SEARCHED_BLOCKS)
        for expected in call.expected:
            if event := await expected.search(since + 1, last):
                receipt = await client.receipt_of(event.log)
                break
        else:
            account = parse_address(sender, "sender") if sender else None
            if account and await _is_cancelled(client, account, nonce, since, last):
                return wallet_answer(block=last, isCancelled=True)
            return wallet_answer(since=max(since, last - _REORG_BLOCKS))
    mined = {"block": receipt.block_number, "hash": to_hex(receipt.tx_hash)}
    if not receipt.succeeded:
        revert = await _revert_of(client, receipt)
        text = _NO_REASON if revert is None else explain(revert).sentence
        return wallet_answer(**mined, hasSucceeded=False, text=text)
    events = [event for expected in call.expected for event in expected.in_receipt(receipt)]
    if not events:
        return wallet_answer(**mined, hasSucceeded=False, text=_NO_EFFECT)
    time = (await client.block(receipt.block_number)).time
    if events[0].name == "Traded":
        earlier = Tally(frozenset(parse_clusters(clusters) if clusters else ()), units, usd6)
        return wallet_answer(
            **mined, hasSucceeded=True, time=time, **_traded(call, receipt, earlier)
        )
    text = await _describe(platform, call, events, receipt) or "The network has confirmed it."
    lease = events[0].fields.get("leaseId")
    return wallet_answer(**mined, hasSucceeded=True, text=text, time=time, lease=lease)


def _traded(call: Call, receipt: TransactionReceipt, earlier: Tally) -> dict[str, object]:
    """Add all trades of a transaction, which may be a batch, to the order's earlier ones."""
    buys = call.expected[0].fields["buyer"] == call.account
    own = ExpectedEvent(call.contract, "Traded", {"buyer" if buys else "seller": call.account})
    tally = earlier.plus(own.in_receipt(receipt))
    clusters = ",".join(map(str, tally.cluster_ids))
    return {
        "text": tally.describe(buys=buys),
        "tally": {"clusters": clusters, "units": str(tally.units), "usd6": str(tally.usd6)},
    }


@routes.wallet("/obstacle")
async def get_obstacle(request: Request, address: str, calls: str) -> Response:
    """Simulate a batch of calls to get its revert reason, which wallets and receipts do not give.
    `calls` is a comma-separated list of `to:data` pairs."""
    steps = []
    for call in calls.split(","):
        to, _, data = call.partition(":")
        _decode(data)
        steps.append(Step(parse_address(to, "to"), bytes.fromhex(data.removeprefix("0x")), ""))
    await simulate(site_of(request).platform, steps, parse_address(address, "address"))
    return wallet_answer()


async def _is_cancelled(
    client: ChainClient, sender: Address, nonce: int, since: int, last: int
) -> bool:
    """Whether the wallet cancelled the call after block `since`. A wallet cancels by using the
    call's nonce for an empty transaction to itself. Any other transaction with that nonce is no
    cancellation: the call may just be queued behind it."""
    sent = await client.find_transaction(sender, nonce, range(since + 1, last + 1))
    if sent is None:
        return False
    is_to_sender = (sent.get("to") or "").lower() == sender.lower()
    return is_to_sender and sent["input"] == "0x"


async def _parse_call(platform: Platform, account: Address, to: Address, data: str) -> Call:
    abi, function, arguments = _decode(data)
    name, sender_field = EVENTS[abi][function]
    fields = {subject: arguments[subject] for subject in _SUBJECTS if subject in arguments}
    if sender_field is not None:
        fields[sender_field] = account
    if function == "take":
        maker, _, _, is_sale, *_ = arguments["offer"]
        fields["seller"], fields["buyer"] = (maker, account) if is_sale else (account, maker)
    elif (abi, function) == ("ShareLoans", "repay"):
        # The shares' income repays the loan too.
        fields["source"] = RepaymentSource.PAYMENT
    contract = platform.contract(abi, to)
    expected = [ExpectedEvent(contract, name, fields)]
    if function == "claimMany":
        shares = await claims.shares_of(platform, arguments["clusterIds"])
        expected += [ExpectedEvent(share, "IncomeClaimed", fields) for share in shares.values()]
    return Call(account, contract, arguments, expected)


def _decode(data: str) -> tuple[str, str, dict[str, Any]]:
    """Decode calldata into contract name, function and arguments. Raises TransactionRefused."""
    refusal = TransactionRefused(
        "This site cannot show the result of a transaction that it did not prepare.",
        value=data[:10],
    )
    try:
        calldata = bytes.fromhex(data.removeprefix("0x"))
        for abi, names in EVENTS.items():
            for name in names:
                function = contract_abi(abi).functions[name]
                if (values := function.decode_arguments(calldata)) is not None:
                    inputs = (parameter["name"] for parameter in function.entry["inputs"])
                    return abi, name, dict(zip(inputs, values, strict=True))
    except (ValueError, UndecodableAnswer) as error:
        raise refusal from error
    raise refusal


async def _describe(  # noqa: C901 - a flat table of cases
    platform: Platform, call: Call, events: Sequence[DecodedEvent], receipt: TransactionReceipt
) -> str | None:
    """Describe a successful call from the account's events, ignoring other accounts in a bundle."""
    logs = [event.log for event in events]
    match call.contract.abi.name:
        case "Waterfall" if events[0].name == "OperatingCostWithdrawn":
            return f"You withdrew {price(events[0].fields['amountUsd6'])} of running cost."
        case "Waterfall" if events[0].name == "HoldersStreamed":
            return f"{price(events[0].fields['amountUsd6'])} now streams to the holders."
        case "Waterfall":
            return (
                f"The income is distributed. Lenders got {price(events[0].fields['tranchesUsd6'])}."
            )
        case _ if events[0].name in ("Settled", "RentPassed", "IncomeForwarded"):
            return None
        case "ClusterShare" if events[0].name == "DelegateChanged":
            return vote_messages.describe_outcome(events[0])
        case "CapitalProceeds" | "Leases" | "InferencePayments" if paid := next(
            paid_dues(logs, {call.account}), None
        ):
            return f"{price(paid[1])} was paid out: {paid[0]}."
        case "HolderGovernor":
            return vote_messages.describe_outcome(events[0])
        case "Vehicle" if events[0].name == "CallMade":
            return "The approved call is executed."
        case "Vehicle":
            return "Your answer is recorded."
        case "Auction":
            return auction_messages.describe_outcome(events[0])
        case "ClusterShare" | "HolderDesk":
            cluster_ids = call.arguments.get("clusterIds") or [
                await call.contract.read("clusterId")
            ]
            shares = await claims.shares_of(platform, cluster_ids)
            return claims.describe_outcome(platform, call.account, logs, shares)
        case "Offering":
            return offering_messages.describe_outcome(platform, call.account, logs)
        case "Facility" if events[0].name == "Repaid":
            return f"You paid {price(events[0].fields['amountUsd6'])} to the lenders."
        case "Facility":
            return loan_messages.describe_outcome(events[0])
        case "ShareMarket" | "ShareLoans" if events[0].name == "OfferPosted":
            return "Your offer is posted."
        case "ShareMarket" | "ShareLoans" if events[0].name == "OfferCancelled":
            return "Your offer is cancelled."
        case "Leases":
            return lease_messages.describe_outcome(events[0])
        case "InferencePayments":
            return payment_messages.describe_outcome(events[0])
        case "ShareLoans" if events[0].name == "Borrowed":
            return share_loan_messages.describe_receipt(events[0])
        case "ShareLoans":
            of_loan = _loan_events(events[0], call.contract.decode_logs(receipt.logs))
            return share_loan_messages.describe_outcome(of_loan)
    return None


def _loan_events(own: DecodedEvent, events: Sequence[DecodedEvent]) -> list[DecodedEvent]:
    """Select the events that concern the same loan as the event `own`. Include deferred payments to
    that loan's lenders. If `own` does not concern a loan against shares, return only `own`."""
    if "borrower" not in own.fields:
        return [own]
    loan = {(name, own.fields[name]) for name in ("clusterId", "borrower")}
    of_loan = [event for event in events if loan <= event.fields.items()]
    lenders = {event.fields.get("lender") for event in of_loan}
    return [
        event
        for event in events
        if event in of_loan
        or (event.name == "PaymentDeferred" and event.fields["lender"] in lenders)
    ]


async def _revert_of(client: ChainClient, receipt: TransactionReceipt) -> ContractReverted | None:
    """Find a failed transaction's error by replaying it at its block, since nodes do not store
    errors. None if the replay does not reveal it."""
    sent: Any = await client.request("eth_getTransactionByHash", [to_hex(receipt.tx_hash)])
    if sent is not None and sent.get("to"):
        to = parse_address(sent["to"], "to")
        sender = parse_address(sent["from"], "from")
        data = bytes.fromhex(sent["input"].removeprefix("0x"))
        try:
            await client.call(to, data, sender=sender, block=receipt.block_number)
        except ContractReverted as refusal:
            return refusal
        except ChainError as error:
            # For example, the node no longer has the state of that block.
            _log.warning("reason of a failed transaction not found", reason=error.message)
    return None
