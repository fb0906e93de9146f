"""The state-changing functions that the Authority does not restrict, by contract."""

from rackstream.chain.roles import ISSUER, OPERATOR, TRANSFER_AGENT, TRUSTEE

OVER_CLUSTER = {
    "ClusterRegistry": {
        "fixIssuer": ISSUER,
        "goLive": ISSUER,
        "retire": ISSUER,
        "scheduleSpec": ISSUER,
        "withdrawSpec": ISSUER,
    },
    "ClusterShare": {"issue": ISSUER},
    "Enforcement": {
        "cancelTransfers": ISSUER,
        "freeze": TRANSFER_AGENT,
        "confirmFreeze": TRUSTEE,
        "waiveCooldown": TRUSTEE,
        "proposeForcedTransfer": TRANSFER_AGENT,
        "proposeRecovery": TRANSFER_AGENT,
    },
    "IdentityRegistry": {
        "scheduleLimits": ISSUER,
        "scheduleCountries": ISSUER,
        "withdrawRules": ISSUER,
    },
    "Waterfall": {
        "appendTranche": ISSUER,
        "withdrawOperatingCost": OPERATOR,
        "drawReserve": TRUSTEE,
    },
}
"""Functions guarded by `onlyPower`, with the power over the cluster that the caller needs."""

OPEN = {
    "CapitalProceeds": frozenset({"depositProceeds", "claimCapital", "settle"}),
    "ClusterRegistry": frozenset({"noteOperator"}),
    "Disputes": frozenset(
        {
            "challenge",
            "refuteByRoot",
            "refuteByHardware",
            "refuteByEnergy",
            "lapse",
            "penalise",
            "pay",
        }
    ),
    "Enforcement": frozenset(
        {
            "unfreeze",
            "lapseFreeze",
            "adoptOrder",
            "confirmOrder",
            "cancelOrder",
            "executeOrder",
        }
    ),
    "HolderDesk": frozenset(
        {
            "claimMany",
            "claimWithAuthorization",
            "encumberWithAuthorization",
            "approveWithAuthorization",
            "delegateWithAuthorization",
            "cancelAuthorization",
        }
    ),
    "IdentityRegistry": frozenset({"attest", "applyRules", "beforeMove"}),
    "InferencePayments": frozenset(
        {
            "deposit",
            "depositFor",
            "depositWithPermit",
            "depositWithAuthorization",
            "refund",
            "refundWithAuthorization",
            "requestWithdrawal",
            "withdraw",
            "authorise",
            "authoriseWithSignature",
            "revoke",
            "lock",
            "release",
            "collect",
            "pay",
            "forward",
            "payRoyalty",
            "payTreasury",
        }
    ),
    "MetricsOracle": frozenset({"postReport", "finalize"}),
    "ModelRegistry": frozenset({"register", "setRoyalty", "setPayTo"}),
    "RelatedParties": frozenset({"declare"}),
    "ReporterRegistry": frozenset(
        {
            "register",
            "addBond",
            "scheduleSigner",
            "activate",
            "requestExit",
            "withdrawBond",
            "proveEquivocation",
            "pay",
        }
    ),
    "Waterfall": frozenset(
        {
            "receiveIncome",
            "receiveIncomeOver",
            "distribute",
            "withdrawTranche",
            "applySpec",
            "advanceCosts",
            "payAvailableOnly",
        }
    ),
    "ClusterShare": frozenset(
        {
            "transfer",
            "transferFrom",
            "approve",
            "permit",
            "delegate",
            "delegateBySig",
            "burn",
            "claim",
            "claimFor",
            "claimAssigned",
            "claimTo",
            "setPayee",
            "fund",
            "approveFor",
            "delegateFor",
            "encumber",
            "encumberFrom",
            "encumberUntil",
            "encumberFor",
            "assignIncome",
            "release",
            "releaseExpired",
            "setFrozenTokens",
            "forcedTransfer",
            "recover",
            "closeBooks",
        }
    ),
    "X402Settler": frozenset({"settle", "settleAhead", "allocate", "passOn", "sweep"}),
}
"""Functions without a role in the Authority. Most act on the caller's own assets, verify a
signature, or are safe for anybody to call. Some check the caller themselves:

- `ClusterShare.fund`: the Waterfall. `claimTo`, and names that end in `For` except `claimFor`: the
  HolderDesk. `setFrozenTokens`, `forcedTransfer` and `recover`: Enforcement.
- `Enforcement.unfreeze` and `cancelOrder`: transfer agent or trustee. `confirmOrder`,
  `adoptOrder` and `cancelOrder` take an order's id instead of a cluster's.
- `RelatedParties.declare`: issuer, registrar or the account itself. `ModelRegistry.setRoyalty` and
  `setPayTo`: the model's owner. `Waterfall.payAvailableOnly`: issuer or registrar.

`IdentityRegistry.beforeMove` only changes the count of holders stored under the caller's address.
"""
