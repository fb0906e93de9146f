"""Each notice leads to a page, has a deadline that is still ahead, and advises a command that
works for its reader. No offer is shown that the contracts would refuse as lapsed."""

from tests.e2e.advice.story import is_order
from tests.stories.story import INVESTORS

_NEEDS_A_FILE = ("assignment-due", "gpus-due")


def check_offers(story):
    markets = [story.contract(name).functions for name in ("ShareMarket", "ShareLoans")]
    for name in INVESTORS:
        for offer in story.platform.portfolio(story.address(name)).open_offers:
            is_lapsed = any(market.isLapsed(offer.offer_id).call() for market in markets)
            story.findings.check(not is_lapsed, "a listed offer has not lapsed", offer.offer_id)


def check_advice(story):
    findings = story.findings
    now = story.now
    read_commands = set()
    for name in story.accounts:
        for notice in story.platform.notices(story.address(name)):
            kind = notice.kind
            about = f"{name}: {notice.text}"
            findings.check_text(f"notice {kind}", notice.text)
            page = story.get(notice.path.partition("#")[0])
            findings.check(page.is_success, f"advice: page of {kind}", notice.path)
            is_ahead = not notice.deadline or notice.deadline > now
            findings.check(is_ahead, f"advice: deadline of {kind}", about)
            if notice.command in read_commands or kind in _NEEDS_A_FILE:
                continue
            if not is_order(notice.command):
                read_commands.add(notice.command)
            refusal = story.refusal(name, notice.command)
            # No service takes applications here, so the command must name the KYC provider's step.
            if refusal is not None and not (kind == "admission" and "investor admit" in refusal):
                detail = f"{about} `{notice.command}`: {refusal[-350:]}"
                findings.check(False, f"advice: {kind}", detail)
