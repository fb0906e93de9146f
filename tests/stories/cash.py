"""Counts a party's dollars from the stablecoin's transfers, without the package's readers."""

from collections import Counter

from eth_utils import keccak

from tests.stories.story import DIRECT, OFFERED


def _topic(signature):
    return f"0x{keccak(text=signature).hex()}"


_TRANSFER = _topic("Transfer(address,address,uint256)")
_BIDS = [
    _topic("BidPlaced(uint256,address,uint256,uint256)"),
    _topic("BidWithdrawn(address,address,uint256)"),
]


def logs(story, **query):
    request = story.platform.web3.provider.make_request
    return request("eth_getLogs", [{"fromBlock": "0x0", **query}])["result"]


def transfers(story, name, *, leaving_out=()):
    """Sum a party's transfers by transaction, without test money and the named contracts."""
    wallets = [f"0x{int(wallet, 16):064x}" for wallet in story.wallets(name)]
    left_out = {0, *(int(story.contract(contract).address, 16) for contract in leaving_out)}
    coin = story.contract("Stablecoin").address
    by_transaction = Counter()
    for log in logs(story, address=coin, topics=[_TRANSFER, wallets]):
        if int(log["topics"][2], 16) not in left_out:
            by_transaction[log["transactionHash"]] -= int(log["data"], 16)
    for log in logs(story, address=coin, topics=[_TRANSFER, None, wallets]):
        if int(log["topics"][1], 16) not in left_out:
            by_transaction[log["transactionHash"]] += int(log["data"], 16)
    return by_transaction


def invested_transfers(story, name):
    """Like `transfers`, without rent and bids for hardware, which are no part of a portfolio."""
    by_transaction = transfers(story, name, leaving_out=("Leases", "Prepayments"))
    for log in logs(story, topics=[_BIDS]):
        by_transaction.pop(log["transactionHash"], None)
    return by_transaction


def portfolio_cash(story, name):
    """Return a party's receipts minus its payments. Income that others have assigned to the party
    is left out, as in its portfolio (see `invest.md`)."""
    payees = story.wallets(name)
    assigned = 0
    for cluster in (OFFERED, DIRECT):
        claims = story.contract("ClusterShare", cluster).events.AssignedIncomeClaimed
        for claim in claims.get_logs(from_block=0):
            if claim.args.payee in payees:
                assigned += claim.args.amountUsd6
    return invested_transfers(story, name).total() - assigned
