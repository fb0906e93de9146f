'use strict';

/* Everything is readable without this script. It moves amounts, renews the page's figures and switches the theme. */
const TICK_MS = 100;
const RENEW_MS = 30_000, RETRY_MS = 2_000, KEEPER_MS = 120_000;
const UNFINAL_SECONDS = 3_600;
/** Attributes that only the reader or the wallet sets. */
const READERS_ATTRIBUTES = ['open', 'aria-disabled'];
const root = document.documentElement;
const remembered = (value) => {
  try {
    if (value !== undefined) localStorage.setItem('theme', value);
    return localStorage.getItem('theme');
  } catch { return null; }
};
root.classList.add('js');
// Otherwise the first layout uses another font, and the text moves when this one is ready.
document.fonts.load('1em "Hanken Grotesk"').catch(() => {});
const chosen = remembered();
if (chosen) root.dataset.theme = chosen;

/** Units as dollars with six decimals, rounded down. */
const dollars = (units) => {
  const whole = Math.floor(units);
  return `$${Math.floor(whole / 1e6).toLocaleString('en')}.${String(whole % 1e6).padStart(6, '0')}`;
};

/** The amount at a second: that of the block, and what each `second:rate` has added since. */
const growing = (element) => {
  const units = Number(element.dataset.units);
  const rates = element.dataset.rates.split(' ').map((pair) => pair.split(':').map(Number));
  return (second) => rates.reduce((sum, [from, rate], i) => {
    const until = i + 1 < rates.length ? rates[i + 1][0] : Infinity;
    return sum + rate * Math.max(0, Math.min(second, until) - from);
  }, units);
};

/** Makes all pages show the block of the reader's transaction, although it is not final yet (`since_block` on the server). */
const rememberBlock = (block) => {
  const known = Number(document.cookie.match(/(?:^|; )since=(\d+)/)?.[1] ?? 0);
  document.cookie = `since=${Math.max(block, known)}; Max-Age=${UNFINAL_SECONDS}; Path=/; SameSite=Lax`;
};

/** Make `old` like `fresh`. Equal nodes stay, and so do focus and open details. An element with a state shows what
    the reader's wallet does: it stays, wherever its siblings come and go, and only its orders are renewed. Another id is
    another thing, such as the row of another cluster, whose buttons must not stay. */
const renew = (old, fresh) => {
  if (old.nodeName !== fresh.nodeName || old.id !== fresh.id) old.replaceWith(fresh);
  else if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== fresh.data) old.data = fresh.data;
  } else {
    for (const { name } of [...old.attributes]) if (!READERS_ATTRIBUTES.includes(name) && !fresh.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    const before = [...old.childNodes], after = [...fresh.childNodes];
    const kept = before.findIndex((node) => node.dataset?.state);
    const place = kept < 0 ? -1 : after.findIndex((node) => node.className === before[kept].className);
    if (place < 0) renewAll(old, before, after, null);
    else {
      renewAll(old, before.slice(0, kept), after.slice(0, place), before[kept]);
      renewOrders(before[kept], after[place]);
      renewAll(old, before.slice(kept + 1), after.slice(place + 1), null);
    }
  }
};
const renewAll = (parent, before, after, end) => {
  after.forEach((node, i) => { if (before[i]) renew(before[i], node); else parent.insertBefore(node, end); });
  for (const node of before.slice(after.length)) node.remove();
};

/** Gives a used place the forms and buttons that work now. Its status line stays. */
const renewOrders = (old, fresh) => {
  const ordersOf = (place) => [...place.querySelectorAll(':scope > :is([data-sign], :has([data-sign]))')];
  renewAll(old, ordersOf(old), ordersOf(fresh), old.querySelector(':scope > .note'));
};

const shownOutcomes = () => [...document.querySelectorAll('main [data-state="done"] [role="status"]')]
  .map((line) => line.textContent).filter(Boolean);

/** Load the figures again; those after `block`, if a transaction of the reader was mined in it. */
let renewFigures = async (block) => {};

document.addEventListener('DOMContentLoaded', () => {
  const dark = matchMedia('(prefers-color-scheme: dark)');
  const still = matchMedia('(prefers-reduced-motion: reduce)');
  const isDark = () => (root.dataset.theme || (dark.matches ? 'dark' : 'light')) === 'dark';
  const theme = document.querySelector('.theme');
  const showTheme = () => theme.setAttribute('aria-pressed', isDark());
  theme.addEventListener('click', () => {
    root.dataset.theme = isDark() ? 'light' : 'dark';
    remembered(root.dataset.theme);
    showTheme();
  });
  dark.addEventListener('change', showTheme);
  showTheme();

  // Take the time from the server, and let the browser count from there.
  let started, amounts;
  const show = () => {
    const now = Number(root.dataset.now) + (performance.now() - started) / 1000;
    for (const { element, at } of amounts) {
      const [main, fine] = element.children, text = dollars(at(now));
      if (main.textContent !== text.slice(0, -4)) main.textContent = text.slice(0, -4);
      const digits = still.matches ? '' : text.slice(-4);
      if (fine.textContent !== digits) fine.textContent = digits;
    }
  };
  const start = () => {
    started = performance.now();
    amounts = [...document.querySelectorAll('[data-rates]')].map((element) => ({ element, at: growing(element) }));
    show();
  };
  start();
  if (amounts.length) setInterval(show, TICK_MS);
  else if (!document.querySelector('footer') || !document.querySelector('.claim, [data-moving], [data-pending], #borrowed:not([hidden])')) return;

  // New income and claims change the rates.
  const old = document.querySelector('.old');
  let failures = 0, asked = 0, shown = 0;
  renewFigures = async (block) => {
    const number = asked += 1;
    const address = new URL(location.href);
    if (block) {
      address.searchParams.set('since', block);
      history.replaceState(null, '', address);
    }
    // Without `since`, a portfolio that was emptied elsewhere would be "not found", and its old figures would stay.
    if (!address.searchParams.has('since')) address.searchParams.set('since', 1);
    try {
      const answer = await fetch(address);
      if (!answer.ok) throw new Error(answer.status);
      const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
      // Ignore a slow answer that arrives after a newer one.
      if (number < shown) return;
      shown = number;
      document.dispatchEvent(new Event('renewing'));
      const outcomes = shownOutcomes();
      for (const part of document.querySelectorAll('.incomplete, main, footer')) {
        renew(part, page.querySelector(part.matches('.incomplete') ? '.incomplete' : part.localName));
      }
      // An order can remove the part of the page that reports it, as a claim of the last dollar does.
      const lost = outcomes.find((text) => !shownOutcomes().includes(text));
      if (lost || block) document.querySelector('.last-outcome').textContent = lost ?? '';
      root.dataset.now = page.documentElement.dataset.now;
      start();
      document.dispatchEvent(new Event('renewed'));
      if (block) retry(RETRY_MS);
      failures = 0;
      // A list's notice that it is outdated goes when the newer one has come, and does not return.
      if (old.textContent !== page.querySelector('.old').textContent) old.textContent = '';
    } catch {
      if (number < shown) return;
      failures += 1;
      const since = new Date(root.dataset.now * 1000).toISOString().slice(11, 19);
      if (failures > 1) old.textContent = `No new figures since ${since}. Amounts go on at the rates known then. Your income is safe: it is on chain, not on this page.`;
    }
  };
  setInterval(() => { if (!document.hidden && getSelection().isCollapsed) renewFigures(); }, RENEW_MS);
  // Going back can restore a page from before an order.
  addEventListener('pageshow', ({ persisted }) => { if (persisted) renewFigures(); });
  // The reader may have acted in another tab.
  document.addEventListener('visibilitychange', () => { if (!document.hidden) renewFigures(); });

  // The server is still reading what this page lacks, or newer figures. Or the page shows a step that the keeper is about to take.
  const retry = (wait, waited = 0) => setTimeout(async () => {
    if (wait >= RENEW_MS || !document.querySelector('[data-pending], [data-keeper]')) return;
    await renewFigures();
    const awaitsKeeper = document.querySelector('[data-keeper]') && waited < KEEPER_MS;
    retry(awaitsKeeper ? wait : 2 * wait, waited + wait);
  }, wait);
  retry(RETRY_MS);
});
