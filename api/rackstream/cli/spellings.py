"""Maps each legacy command to its feature and its current name."""

from __future__ import annotations

from typing import Final, NamedTuple


class Spelling(NamedTuple):
    """A legacy command's current name. `feature` is the module in `legacy/` that declares it."""

    feature: str
    now: str


OLD_SPELLINGS: Final = {
    "deploy": Spelling("platform", "platform deploy"),
    "status": Spelling("platform", "platform status"),
    "pause": Spelling("platform", "platform pause"),
    "mint_test_usd": Spelling("platform", "dev mint"),
    "export_abis": Spelling("platform", "dev export-abis"),
    "register_cluster": Spelling("clusters", "cluster register"),
    "appoint": Spelling("clusters", "cluster appoint"),
    "go_live": Spelling("clusters", "cluster go-live"),
    "retire": Spelling("clusters", "cluster retire"),
    "suspend": Spelling("clusters", "cluster suspend"),
    "schedule_spec": Spelling("clusters", "cluster spec schedule"),
    "apply_spec": Spelling("clusters", "cluster spec apply"),
    "relate": Spelling("clusters", "cluster related-party"),
    "quality": Spelling("income", "cluster quality"),
    "draw_reserve": Spelling("income", "cluster draw-reserve"),
    "deposit_proceeds": Spelling("income", "cluster deposit-proceeds"),
    "admit_investor": Spelling("shares", "investor admit"),
    "revoke_investor": Spelling("shares", "investor revoke"),
    "issue_shares": Spelling("shares", "share issue"),
    "why_not": Spelling("shares", "share check-transfer"),
    "limits": Spelling("shares", "share limits"),
    "encumber": Spelling("shares", "pledge create"),
    "release": Spelling("shares", "pledge release"),
    "admit_taker": Spelling("shares", "pledge allow-taker"),
    "freeze": Spelling("shares", "share freeze"),
    "force_transfer": Spelling("shares", "legal-order transfer"),
    "recover": Spelling("shares", "legal-order recover"),
    "order": Spelling("shares", "legal-order"),
    "pay": Spelling("income", "income pay"),
    "distribute": Spelling("income", "income distribute"),
    "claim": Spelling("income", "income claim"),
    "claim_capital": Spelling("income", "income claim-proceeds"),
    "withdraw_operating_cost": Spelling("income", "income withdraw-costs"),
    "register_reporter": Spelling("reporters", "reporter register"),
    "verify_report": Spelling("reporters", "reporter verify"),
    "bond": Spelling("reporters", "reporter bond"),
    "set_reporters": Spelling("reporters", "reporter set"),
    "challenge": Spelling("reporters", "dispute open"),
    "settle_dispute": Spelling("reporters", "dispute"),
    "payments": Spelling("payments", "payment"),
    "trace": Spelling("payments", "payment trace"),
    "sweep": Spelling("payments", "payment sweep"),
    "models": Spelling("payments", "model"),
    "quote": Spelling("payments", "model quote"),
    "offer": Spelling("offerings", "offering create"),
    "constitute": Spelling("offerings", "offering finalize"),
    "cancel": Spelling("offerings", "offering cancel"),
    "subscribe": Spelling("offerings", "offering subscribe"),
    "withdraw": Spelling("offerings", "offering unsubscribe"),
    "refund": Spelling("offerings", "offering refund"),
    "allot": Spelling("offerings", "offering allot"),
    "pay_supplier": Spelling("offerings", "offering pay-supplier"),
    "give_back": Spelling("offerings", "offering return-funds"),
    "borrow": Spelling("loans", "loan propose"),
    "lend": Spelling("loans", "loan fund"),
    "repay": Spelling("loans", "loan repay"),
    "claim_loan": Spelling("loans", "loan claim"),
    "sweep_cash": Spelling("loans", "loan cash-sweep"),
    "consent": Spelling("loans", "consent"),
    "wind_up": Spelling("loans", "consent wind-up"),
    "act": Spelling("loans", "consent execute"),
    "trade": Spelling("trades", "trade"),
    "lease": Spelling("leases", "lease"),
    "index": Spelling("leases", "lease price-index"),
    "share_loan": Spelling("share_loans", "share-loan"),
    "power": Spelling("power", "power"),
}
