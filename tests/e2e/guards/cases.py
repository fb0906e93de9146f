"""How each sending verb is called. The verbs themselves are found in the command tree.

Ann is the investor, lender, borrower, lessee and customer, so that each state concerns her. In
braces stand a party's address, a date, the state's `cluster`, or the id that an earlier step gave.
"""

from collections.abc import Sequence
from typing import NamedTuple

from rackstream.kit.cli.nouns import Verb
from tests.support.cli.command_tree import verbs

VERBS = {
    path: command for path, command in verbs() if isinstance(command, Verb) and command.needs.signer
}


class Case(NamedTuple):
    """One call of a verb.

    Attributes:
        after: What happens first: other steps by name, and numbers of days that pass.
        acts_in: The state in which it must send something. None: no state offers what it needs, so
            only its refusals are tried.
        guarded_days: A retry is still refused this much later, unless the verb is idempotent.
    """

    signer: str
    arguments: str = ""
    after: Sequence[str | float] = ()
    acts_in: str | None = "ordinary"
    guarded_days: float = 4.9


_LOAN = "{cluster} --borrower {ann}"
_LENT = "{cluster} --borrower {dan}"
_LOAN_OFFER = "{cluster} --dollars 900 --limit 20 --rate-bps 900 --notice-days 7 --hours 720"
_LOAN_TERMS = "--rate-bps 800 --periods 36 --lend-until {in_60_days} --beyond-income"
_LEASE_OFFER = "{cluster} --gpus 1 --hours 240 --min-hours 1 --price"
_FROZEN = "2 --wallet {dan}"
_HOUR = "{cluster} --epoch {last_epoch}"
_SESSION = "{stranger} --gateway {deputy}"
_CURTAILMENT = "--start {in_2_days} --end {in_3_days}"

BUSINESS = {
    "sale": ("bob", "trade sell {cluster} --shares 50 --price 100 --hours 720"),
    "own sale": ("ann", "trade sell {cluster} --shares 7 --price 140 --hours 720"),
    "loan offer": ("bob", f"share-loan offer {_LOAN_OFFER}"),
    "own loan offer": ("ann", f"share-loan offer {_LOAN_OFFER} --borrower {{dan}}"),
    "loan wallet": ("issuer", "share-loan admit {cluster} --borrower {ann}"),
    "other loan wallet": ("issuer", f"share-loan admit {_LENT}"),
    "loan": ("ann", "share-loan borrow {loan offer} --dollars 200"),
    "other loan": ("dan", "share-loan borrow {own loan offer} --dollars 200"),
    "gpu offer": ("issuer", "lease offer {cluster} --gpus 2 --hours 240 --price 2"),
    "lease": ("ann", "lease rent {gpu offer} --gpus 1 --hours 100"),
    "deposit": ("ann", "payment deposit 40"),
    "taker": ("issuer", "pledge allow-taker --taker {taker}"),
    "prepayment": ("ann", "income prepay {cluster} --dollars 900 --days 300 --ref first"),
}
"""What goes on when a state begins."""

PREPARATIONS = {
    "bid for shares": ("bob", "trade buy {cluster} --shares 5 --price 90"),
    "second lease offer": ("issuer", f"lease offer {_LEASE_OFFER} 3"),
    "second loan offer": ("cy", f"share-loan offer {_LOAN_OFFER}"),
    "full repayment": ("ann", "share-loan repay {cluster}"),
    "asking price": ("dan", "share-loan set-price {cluster} --price 30"),
    "second operator": ("issuer", "cluster appoint 2 --power operator --who {stranger}"),
    "whole freeze": ("agent", f"share freeze create {_FROZEN} --whole --reference lost"),
    "thaw": ("agent", f"share freeze lift {_FROZEN}"),
    "new wallet": ("issuer", "investor admit --wallet {stranger} --investor-id {dan_id} {origin}"),
    "subscription": ("bob", "offering subscribe 3 --shares 150"),
    "refinancing's trustee": ("trustee", "consent approve 1 {loan refinance}"),
    "refinancing's proposal": ("ann", "vote propose 1 --agree {loan refinance}"),
    "refinancing's vote": ("ann", "vote cast 1 {refinancing's proposal} for"),
    "refinancing's result": ("ann", "vote execute 1 {refinancing's proposal}"),
    "refinancing": ("issuer", "consent execute 1 {loan refinance}"),
}
"""Steps that only prepare a case."""

CASES = {
    "platform deploy": Case("issuer", acts_in=None),
    "platform announce": Case(
        "issuer", "https://gateway.example --cluster {cluster}", acts_in=None
    ),
    "platform add-prepayments": Case("issuer", acts_in=None),
    "platform pause": Case("issuer", "--hours 2"),
    "platform resume": Case("issuer", after=["platform pause"]),
    "dev mint": Case("issuer", "--to {bob} --dollars 5"),
    "dev minter": Case("issuer", "{bob}"),
    "cluster register": Case("issuer", "--file new.toml --set gpuManifest=gpus.json"),
    "cluster appoint": Case("issuer", "2 --power transfer-agent --who {stranger}"),
    "cluster dismiss-operator": Case("issuer", "2 --who {stranger}", ["second operator"]),
    "cluster go-live": Case("issuer", "4", ["cluster register", "share issue"]),
    "cluster suspend": Case("issuer", "{cluster}"),
    "cluster resume": Case("issuer", "{cluster}", ["cluster suspend"]),
    "cluster retire": Case("issuer", "2"),
    "cluster spec schedule": Case("issuer", "2 --set tariff=0.05"),
    "cluster spec cancel": Case("issuer", "2", ["cluster spec schedule"]),
    "cluster spec apply": Case("ann", "2", ["cluster spec schedule", 31], acts_in=None),
    "cluster related-party add": Case("issuer", "{cluster} --wallet {stranger}"),
    "cluster related-party end": Case(
        "issuer", "{cluster} --wallet {stranger}", ["cluster related-party add"]
    ),
    "cluster introduce": Case("issuer", "{cluster} --name Operator", acts_in=None),
    "cluster draw-reserve": Case("trustee", "2 --dollars 1 --payee {ann} --reference fan"),
    "cluster deposit-proceeds": Case(
        "ann", "{cluster} --dollars 70 --kind other --reference x", acts_in="retired_cluster"
    ),
    "portfolio buy": Case("ann", "--dollars 500"),
    "share issue": Case("issuer", "4 --to {ann} --shares 10", ["cluster register"]),
    "share limits set": Case("issuer", "2 --max-holders 90"),
    "share limits apply": Case("ann", "2", ["share limits set", 31]),
    "share limits cancel": Case("issuer", "2", ["share limits set"]),
    "share freeze create": Case("agent", f"{_FROZEN} --shares 20 --reference case"),
    "share freeze confirm": Case("trustee", _FROZEN, ["share freeze create"]),
    "share freeze lift": Case("agent", f"{_FROZEN} --shares 5", ["share freeze create"]),
    "share freeze waive": Case("trustee", _FROZEN, ["share freeze create", "thaw"]),
    "share freeze expire": Case("ann", _FROZEN, ["share freeze create", 40]),
    "share transfer": Case("ann", "{cluster} --to {bob} --shares 200"),
    "investor admit": Case("issuer", "--wallet {stranger} --investor-id {new_id} {origin}"),
    "investor revoke": Case("issuer", "--wallet {ann} --only-wallet"),
    "pledge create": Case("ann", "{cluster} --taker {taker} --shares 9"),
    "pledge release": Case("taker", "{cluster} --owner {ann} --shares 2", ["pledge create"]),
    "pledge allow-taker": Case("issuer", "--taker {stranger}"),
    "legal-order transfer": Case(
        "agent", "2 --owner {dan} --to {ann} --shares 5 --reference case", ["share freeze create"]
    ),
    "legal-order recover": Case(
        "agent",
        "2 --lost {dan} --replacement {stranger} --reference case",
        ["new wallet", "whole freeze"],
    ),
    "legal-order confirm": Case("trustee", "{legal-order transfer}", ["legal-order transfer"]),
    "legal-order adopt": Case(
        "agent", "{legal-order transfer}", ["legal-order transfer"], acts_in=None
    ),
    "legal-order cancel": Case("trustee", "{legal-order transfer}", ["legal-order transfer"]),
    "legal-order execute": Case(
        "ann", "{legal-order transfer}", ["legal-order confirm", "share freeze confirm", 31]
    ),
    "income claim": Case("ann"),
    "income claim-proceeds": Case("ann", "{cluster}", acts_in="retired_cluster"),
    "income pay": Case("ann", "{cluster} --dollars 31"),
    "income import": Case("issuer", "{cluster} invoices.csv"),
    "income distribute": Case("ann", "{cluster}", ["income pay"]),
    "income withdraw-costs": Case("issuer", "{cluster}", ["income distribute"]),
    "income prepay": Case("ann", "{cluster} --dollars 320 --days 30"),
    "income refund-prepayments": Case("ann", "{cluster}", acts_in=None),
    "income redirect-refund": Case("ann", "{cluster} 1 --to {bob}"),
    "income pay-holders": Case("bob", "{cluster} --min-dollars 0.01"),
    "reporter register": Case("ann", "--key {reporter_key} --possession {possession}"),
    "reporter bond add": Case("ann", "5", ["reporter register"]),
    "reporter bond leave": Case("ann", after=["reporter register"]),
    "reporter bond withdraw": Case("ann", after=["reporter bond leave", 60]),
    "reporter set schedule": Case("issuer", "{ann}", ["reporter register"]),
    "reporter set activate": Case("bob", after=["reporter set schedule", 15]),
    "reporter set cancel": Case("issuer", after=["reporter set schedule"]),
    "dispute open": Case("ann", f"{_HOUR} --statement wrong"),
    "dispute rule": Case("issuer", f"{_HOUR} --figures energyWh=1 --blame", ["dispute open"]),
    "dispute expire": Case("bob", _HOUR, ["dispute open", 31]),
    "dispute penalise": Case("bob", _HOUR, ["dispute rule"]),
    "dispute prove-equivocation": Case("ann", "evidence.json", acts_in=None),
    "dispute pay-rewards": Case("ann", after=["dispute expire"]),
    "dispute set-window": Case("issuer", "7200"),
    "payment deposit": Case("ann", "7"),
    "payment request-withdrawal": Case("ann", "11"),
    "payment withdraw": Case("ann", after=["payment request-withdrawal", 1.1]),
    "payment release-lock": Case("ann", acts_in=None),
    "payment session": Case("ann", f"{_SESSION} --limit 90 --until {{in_60_days}}"),
    "payment revoke-key": Case("ann", _SESSION, ["payment session"]),
    "payment sweep": Case("ann", "{cluster} --gateway {deputy}", acts_in=None),
    "model register": Case("ann", "tiny --royalty 5%"),
    "model set-royalty": Case("ann", "tiny --royalty 4%", ["model register"]),
    "model sign-statement": Case("ann", "tiny evidence.json", ["model register"], acts_in=None),
    "model payout": Case("bob", "tiny --owner {ann}", ["model register"], acts_in=None),
    "model quote": Case(
        "issuer",
        "{cluster} --model tiny --input 1 --output 2 --until {in_60_days} --fleet f.json",
        acts_in=None,
    ),
    "offering subscribe": Case("ann", "3 --shares 12"),
    "offering unsubscribe": Case("ann", "3", ["offering subscribe"]),
    "offering refund": Case("ann", "3", ["offering subscribe", "offering cancel"]),
    "offering create": Case("issuer", "--file NEXT.json --sponsor {issuer} --trustee {trustee}"),
    "offering finalize": Case("issuer", "4 --file NEXT.json", ["offering create"]),
    "offering cancel": Case("issuer", "3"),
    "offering allot": Case("bob", "3", ["subscription", 13]),
    "offering pay-supplier": Case("bob", "3", ["offering allot"]),
    "offering return-funds": Case("ann", "3 --amount 60", ["offering pay-supplier"]),
    "loan propose": Case("issuer", f"1 --loan 2 --principal 900 {_LOAN_TERMS}", acts_in=None),
    "loan refinance": Case("issuer", f"1 {_LOAN_TERMS}"),
    "loan fund": Case(
        "ann",
        "1 --loan 2 --amount 60000",
        [
            *("vote delegate", "loan refinance", "refinancing's trustee", "refinancing's proposal"),
            *(4, "refinancing's vote", 8, "refinancing's result", "refinancing", "loan repay"),
        ],
    ),
    "loan claim": Case("ann", "1", ["loan repay"]),
    "loan repay": Case("bob", "1 --amount 800"),
    "loan cash-sweep start": Case("trustee", "1 --document note"),
    "loan cash-sweep stop": Case("trustee", "1 --document note", ["loan cash-sweep start"]),
    "consent request": Case("issuer", "1 --related-party {stranger}"),
    "consent approve": Case("trustee", "1 {consent request}", ["consent request"]),
    "consent object": Case("trustee", "1 {consent request}", ["consent request"]),
    "consent wind-up": Case("issuer", "1 --price 150000 --payer {bob} --document note"),
    "consent draw-reserve": Case("trustee", "1 --dollars 1 --payee {ann} --document note"),
    "consent execute": Case("bob", "1 {consent request}", ["consent approve", "vote execute"]),
    "vote delegate": Case("ann", "1"),
    "vote undelegate": Case("ann", "1", ["vote delegate"]),
    "vote propose": Case("ann", "1 --related-party {stranger}", ["vote delegate"]),
    "vote withdraw": Case("ann", "1 {vote propose}", ["vote propose"]),
    "vote cast": Case("ann", "1 {vote propose} for", ["vote propose", 4]),
    "vote execute": Case("bob", "1 {vote propose}", ["vote cast", 8]),
    "vote complete": Case("bob", "1 {vote propose}", ["consent approve", "vote execute"]),
    "vote hand-over": Case("issuer", "1", acts_in=None),
    "auction enforce": Case("ann", "1 --amount 60000", acts_in="default"),
    "auction bid": Case("bob", "1 --amount 200000", acts_in="auction"),
    "auction close": Case("bob", "1", ["auction bid", 31], acts_in="auction"),
    "auction cure": Case("bob", "1 --pay-rest", acts_in="auction"),
    "auction withdraw": Case("ann", "1", ["auction bid"], acts_in="auction"),
    "trade sell": Case("ann", "{cluster} --shares 3 --price 120", guarded_days=0.9),
    "trade buy": Case("ann", "{cluster} --shares 4", guarded_days=0.04),
    "trade sell-list": Case("ann", "{cluster} buyers.csv --price 100"),
    "trade take": Case("ann", "{sale} --shares 5"),
    "trade cancel": Case("ann", "{own sale}"),
    "lease offer": Case("issuer", f"{_LEASE_OFFER} 4", guarded_days=0.9),
    "lease cancel": Case("issuer", "{gpu offer}"),
    "lease rent": Case("ann", "{second lease offer} --gpus 1 --hours 9", ["second lease offer"]),
    "lease extend": Case("ann", "{lease} --hours 6"),
    "lease set-key": Case("ann", "{lease} --ssh-key key.pub"),
    "lease assign": Case("issuer", "{lease} --host gpus.example", acts_in=None),
    "lease set-spare": Case("ann", "--wallet {stranger}"),
    "lease transfer": Case("ann", "{lease} --to {bob}"),
    "lease settle": Case("bob", "{lease} --overdue", [40]),
    "lease end": Case("ann", "{lease}"),
    "share-loan offer": Case("ann", _LOAN_OFFER),
    "share-loan cancel": Case("ann", "{own loan offer}"),
    "share-loan admit": Case("issuer", "{cluster} --borrower {bob}"),
    "share-loan borrow": Case(
        "ann", "{second loan offer} --dollars 90", ["full repayment", "second loan offer"]
    ),
    "share-loan repay": Case("ann", "{cluster} --dollars 30"),
    "share-loan release": Case(
        "ann", "{cluster} --to {bob} --shares 1", ["investor revoke", "full repayment"]
    ),
    "share-loan set-price": Case("ann", "{cluster} --price 150"),
    "share-loan collect": Case("bob", _LOAN, [2]),
    "share-loan call": Case("ann", _LENT),
    "share-loan cancel-call": Case("ann", _LENT, ["share-loan call"]),
    "share-loan forgive": Case("ann", f"{_LENT} --dollars 20"),
    "share-loan assign": Case("ann", f"{_LENT} --to {{cy}}"),
    "share-loan lower-price": Case("bob", _LENT, ["share-loan call", 9]),
    "share-loan buy": Case("ann", f"{_LENT} --shares 2", ["asking price"]),
    "share-loan pay-lender": Case("bob", "{ann}", acts_in=None),
    "power pay": Case("issuer", "{cluster} --prices prices.csv"),
    "power curtail": Case("issuer", f"{{cluster}} --gpus 1 {_CURTAILMENT}"),
    "power pass-on": Case("issuer", "{cluster} --dollars 3 --start {yesterday} --end {today}"),
}


def case_of(verb):
    """A verb without a case is tried by Ann, on the state's cluster if it takes one."""
    takes_cluster = any(parameter.name == "cluster_id" for parameter in VERBS[verb].own)
    return CASES.get(verb, Case("ann", "{cluster}" if takes_cluster else ""))
