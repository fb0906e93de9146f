"""Counts a page's visible words, and finds its main parts without scrolling."""

from playwright.async_api import Page, expect

from tests.browser.conftest import DESKTOP, PHONE, keep_picture

SCREENS = {"phone": PHONE, "desktop": {"width": 1280, "height": 800}}
MAIN_ACTION = ":is(.bar .button:not(.quiet), .ticket form .button):visible"

_WORDS = r"""part => {
  const count = (text) => text.split(/\s+/).filter((word) => /[\p{L}\d]/u.test(word)).length;
  const others = [...part.querySelectorAll('.unseen, .skip, .accept .checks')]
    .filter((one) => one.checkVisibility());
  return others.reduce((words, one) => words - count(one.innerText), count(part.innerText));
}"""


async def check_first_screen(page: Page, name: str, max_words: int, *selectors: str) -> None:
    """An open review is counted alone, and without its warnings."""
    for screen, size in SCREENS.items():
        await page.set_viewport_size(size)
        await page.evaluate("scrollTo(0, 0)")
        await keep_picture(page, f"{name}-{screen}")
        words = await page.locator("body, .review").last.evaluate(_WORDS)
        print(f"{name}, {screen}: {words} words")
        assert words <= max_words, f"{name} has {words} words on a {screen}"
        for selector in selectors:
            await expect(page.locator(selector).first).to_be_in_viewport(ratio=0.99)
    await page.set_viewport_size(DESKTOP)


async def check_review(page: Page, name: str) -> None:
    await page.wait_for_selector(".review")
    parts = ".huge", ".accept li:first-child", ".accept li:last-child", ".accept input", ".button"
    await check_first_screen(page, name, 60, *(f".review {part}" for part in parts))
