"""Which changes of an order need another review."""

from pathlib import Path
from typing import Final

import pytest

import rackstream.host.web

pytestmark = pytest.mark.asyncio(loop_scope="module")

SCRIPT: Final = Path(rackstream.host.web.__file__).with_name("static") / "consent.js"

COVERS: Final = """([accepted, fresh, collects]) => {
  const consent = newConsent({ collects });
  consent.accept(accepted);
  return consent.covers(fresh);
}"""


def step(text: str, *risks: str) -> dict[str, object]:
    return {"stepTexts": [text], "laterTexts": [], "risks": list(risks)}


@pytest.mark.parametrize(
    ("accepted", "fresh", "collects", "is_covered"),
    [
        (step("Repay $7,500.00."), step("Repay $7,500.26."), False, True),
        (step("Repay $7,500.00."), step("Repay $7,508.00."), False, False),
        (step("Buy 100 shares."), step("Buy 99 shares."), False, False),
        (step("Buy 100 shares."), step("Sell 100 shares."), False, False),
        (step("Until 2030-01-01 23:58 UTC."), step("Until 2030-01-02 00:03 UTC."), False, True),
        (step("From 2030-01-01 14:00 UTC."), step("From 2030-01-01 15:00 UTC."), False, False),
        (step("Buy.", "Owes $0.50."), step("Buy.", "Owes $0.60."), False, True),
        (step("Buy.", "Owes $0.50."), step("Buy.", "In default."), False, False),
        (step("Claim $0.50."), step("Claim $0.60."), True, True),
    ],
    ids=["interest", "amount", "shares", "action", "expiry", "hour", "risk", "new risk", "claim"],
)
async def test_covers__order_is_planned_anew__accepts_only_what_time_changes(
    browser, accepted, fresh, collects, is_covered
):
    page = await browser.new_page()
    await page.add_script_tag(content=SCRIPT.read_text())

    covers = await page.evaluate(COVERS, [accepted, fresh, collects])

    await page.close()
    assert covers == is_covered
