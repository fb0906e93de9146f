"""Authorisations that owners sign for the HolderDesk, and clusters whose shareholders use it."""

from dataclasses import dataclass
from typing import Any

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from eth_account.messages import SignableMessage, encode_typed_data
from eth_utils.crypto import keccak

from tests.support.chain import built
from tests.support.chain.signing import signed
from tests.support.contracts.capital import deploy_commanded_share
from tests.support.contracts.income import DAY, now
from tests.support.contracts.scenario import SHARE, USD, Scenario, travel_to
from tests.support.contracts.usd import as_bytes

ZERO_ADDRESS = "0x" + "00" * 20
OWNER_SHARES = 300 * SHARE
"""Each owner's shares in each cluster, a quarter of all."""
INCOME = 1_000 * USD
"""The income that each cluster has received and streamed."""
DUE_PER_CLUSTER = INCOME // 4 - 1
"""An owner's quarter of one cluster's income, less one unit for rounding."""

TYPES = {
    "ClaimAuthorization": [
        ("owner", "address"),
        ("recipient", "address"),
        ("clusterIds", "uint32[]"),
        ("nonce", "bytes32"),
        ("deadline", "uint256"),
    ],
    "EncumbranceAuthorization": [
        ("owner", "address"),
        ("clusterId", "uint32"),
        ("taker", "address"),
        ("amount", "uint256"),
        ("expiresAt", "uint40"),
        ("assignedUnits", "uint256"),
        ("payee", "address"),
        ("nonce", "bytes32"),
        ("deadline", "uint256"),
    ],
    "AllowanceAuthorization": [
        ("owner", "address"),
        ("clusterId", "uint32"),
        ("spender", "address"),
        ("amount", "uint256"),
        ("nonce", "bytes32"),
        ("deadline", "uint256"),
    ],
    "DelegationAuthorization": [
        ("owner", "address"),
        ("clusterIds", "uint32[]"),
        ("delegatee", "address"),
        ("nonce", "bytes32"),
        ("deadline", "uint256"),
    ],
}

Authorization = dict[str, Any]


def desk_message(
    desk: ContractInstance, kind: str, authorization: Authorization, chain_id: int | None = None
) -> SignableMessage:
    """The EIP-712 message of an owner, encoded by eth_account and not by the contract."""
    return encode_typed_data(
        domain_data={
            "name": "Rackstream HolderDesk",
            "version": "1",
            "chainId": chain_id or chain.chain_id,
            "verifyingContract": desk.address,
        },
        message_types={kind: [{"name": name, "type": type_} for name, type_ in TYPES[kind]]},
        message_data=authorization,
    )


def digest(message: SignableMessage) -> bytes:
    """The 32-byte digest to sign."""
    return keccak(b"\x19" + message.version + message.header + message.body)


def sign(
    desk: ContractInstance, signer: AccountAPI, kind: str, authorization: Authorization
) -> bytes:
    """A 65-byte signature."""
    return as_bytes(signed(signer, desk_message(desk, kind, authorization)))


def nonce(number: int) -> bytes:
    """A 32-byte nonce."""
    return keccak(text=f"nonce {number}")


def different_value(value: bytes | int | str, address: str) -> bytes | int | str:
    """Another nonce, the next number, or `address` in place of an address."""
    if isinstance(value, bytes):
        return nonce(2)
    return value + 1 if isinstance(value, int) else address


@dataclass(frozen=True)
class Owner:
    """A shareholder: an account that signs for itself, or a contract whose owner signs for it."""

    address: str
    signer: AccountAPI


@dataclass(frozen=True)
class DeskClusters:
    """Three clusters whose income has been streamed; both owners have a quarter of each."""

    scenario: Scenario
    desk: ContractInstance
    cluster_ids: tuple[int, ...]
    shares: tuple[ContractInstance, ...]
    account: Owner
    contract: Owner
    enforcement: AccountAPI

    def owner(self, kind: str) -> Owner:
        return {"account": self.account, "contract": self.contract}[kind]

    def signed(self, kind: str, owner: Owner, **fields: Any) -> tuple[Authorization, bytes]:
        """The arguments for the desk's function: an authorisation that is valid for ten minutes,
        with nonce 1, unless `fields` change that.
        """
        authorization = {"owner": owner.address, "nonce": nonce(1), "deadline": now() + 600}
        authorization |= fields
        ordered = {name: authorization[name] for name, _ in TYPES[kind]}
        assert ordered.keys() == authorization.keys()
        return ordered, sign(self.desk, owner.signer, kind, ordered)

    def freeze(self, share: ContractInstance, account: str, amount: int = 2**64 - 1) -> None:
        share.setFrozenTokens(account, amount, sender=self.enforcement)

    def recover(self, share: ContractInstance, lost: str, replacement: AccountAPI) -> None:
        """Move the shares to `replacement`, which belongs to the same investor and is not frozen
        afterwards.
        """
        attestation = self.scenario.system.identity.attestationOf(lost)
        self.scenario.attest(replacement, investorId=attestation.investorId)
        self.freeze(share, lost)
        share.recover(lost, replacement, sender=self.enforcement)
        self.freeze(share, replacement.address, 0)


def open_desk_clusters(
    scenario: Scenario,
    funder: AccountAPI,
    enforcement: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
) -> DeskClusters:
    """Set up the clusters. `holder` owns a quarter of each, a contract of `holder` another quarter,
    and `other_holder` the rest.
    """
    usd = scenario.system.stablecoin
    wallet = scenario.deployer.deploy(built.ERC1271Wallet, holder)
    scenario.give_usd(funder, 10**6 * USD)
    cluster_ids, shares = [], []
    for _ in range(3):
        cluster_id = scenario.register_cluster()
        share = deploy_commanded_share(scenario, cluster_id, enforcement, waterfall=funder)
        holders = [holder.address, wallet.address, other_holder.address]
        scenario.issue(share, holders, [OWNER_SHARES, OWNER_SHARES, 2 * OWNER_SHARES])
        usd.approve(share, INCOME, sender=funder)
        share.fund(INCOME, 1, sender=funder)
        cluster_ids.append(cluster_id)
        shares.append(share)
    travel_to(now() + 2 * DAY)
    return DeskClusters(
        scenario,
        scenario.system.desk,
        tuple(cluster_ids),
        tuple(shares),
        Owner(holder.address, holder),
        Owner(wallet.address, holder),
        enforcement,
    )
