'use strict';

/* The checklist "Get ready". It keeps the order that brought the visitor here, and leads back to it. */
{
  const { address, ask, begin, stored } = wallet;
  const POLL_MS = 4_000;
  const isLocal = Boolean(document.querySelector('.checklist').dataset.hasTestAccount);

  /** Each wallet's documented link to a page in its own browser. */
  const APPS = {
    MetaMask: (url) => `https://link.metamask.io/dapp/${url.replace(/^https?:\/\//, '')}`,
    'Coinbase Wallet': (url) => `https://go.cb-w.com/dapp?cb_url=${encodeURIComponent(url)}`,
    'Trust Wallet': (url) => `https://link.trustwallet.com/open_url?coin_id=60&url=${encodeURIComponent(url)}`,
  };

  // The provider's check returns to this page without the query.
  const { page, kind, clusters, ...fields } = Object.fromEntries(new URLSearchParams(location.search));
  // Going back to this page must not revive an order that was sent since.
  const isNewVisit = performance.getEntriesByType('navigation')[0]?.type === 'navigate';
  if (isNewVisit && /^\/\w/.test(page ?? '')) stored('order', { page, kind, clusters, fields });

  let terms = { admitAll: isLocal, faucetUsd6: '0', givesGas: isLocal }, newest = 0;

  const feeText = (own, isSponsored, paysElsewhere) => {
    if (!own) return 'Each transaction costs a small fee.';
    if (isSponsored) return 'The platform pays it, up to a daily limit.';
    if (!own.missingFee || wallet.isTestAccount()) return 'Your wallet has enough ETH for it.';
    return paysElsewhere ? 'You have too little ETH. Your wallet may offer another way to pay.' : own.missingFee;
  };

  const refusalText = ({ state, reason }) => ({
    rejected: 'The provider has rejected your application. Ask it for the reason.',
    failed: `Your admission failed. ${reason}`,
  })[state];

  const refresh = async () => {
    const account = address(), turn = newest += 1, code = stored(`application:${account}`);
    const [own, application, batch, paysElsewhere] = !account ? [] : await Promise.all([
      ask(`/portfolio/${account}/readiness`),
      code && ask('/admission/status', { code }).catch((error) => {
        if (error.problem === 'not-found') stored(`application:${account}`, null);
      }),
      batches.mode(wallet.connectedProvider(), account),
      batches.paysElsewhere(wallet.connectedProvider(), account),
    ]);
    if (turn !== newest) return;
    const order = stored('order'), state = application?.state, refusal = refusalText(application ?? {});
    const isSponsored = own?.hasPaymaster && batch === 'sponsored';
    const isOpen = state === 'pending' || (state === 'approved' && !own.isAdmitted);
    const lacksCoins = own?.missingFee && !isSponsored && !wallet.isTestAccount();
    const hasFaucet = terms.faucetUsd6 !== '0' || isLocal;
    const done = {
      wallet: own,
      admission: own?.isAdmitted,
      dollars: own && own.dollars !== '$0.00',
      fee: own && (!lacksCoins || paysElsewhere),
    };
    const when = {
      order,
      'no-wallet': !own && !wallet.hasWallet(),
      unconnected: !own && (wallet.hasWallet() || isLocal),
      connected: own,
      'needs-check': !done.admission && !isOpen && !terms.admitAll,
      'needs-no-check': !done.admission && !isOpen && terms.admitAll,
      admitted: done.admission,
      ended: own?.hasAdmissionEnded,
      'not-ended': !own?.hasAdmissionEnded,
      pending: state === 'pending',
      check: application?.checkUrl,
      approved: isOpen && state === 'approved',
      refused: refusal,
      'can-apply': own && !done.admission && !isOpen,
      'can-renew': done.admission && !isOpen && !wallet.isTestAccount(),
      faucet: own && hasFaucet,
      'no-faucet': own && !hasFaucet && !done.dollars,
      'no-coins': lacksCoins,
      'gas-faucet': lacksCoins && terms.givesGas,
      'needs-coins': lacksCoins && !terms.givesGas,
      'no-fee': own && !done.fee,
      ready: Object.values(done).every(Boolean),
    };
    const texts = { ...own, code, refusal, wallet: `Connected: ${wallet.short(own?.address ?? '')}` };
    texts.fee = feeText(own, isSponsored, paysElsewhere);

    for (const part of document.querySelectorAll('[data-when]')) part.hidden = !when[part.dataset.when];
    for (const part of document.querySelectorAll('[data-text]')) {
      // Rewriting the same text would end a selection.
      const text = wallet.withDays(texts[part.dataset.text] ?? '');
      if (part.textContent !== text) part.textContent = text;
    }
    for (const [id, isDone] of Object.entries(done)) {
      const heading = document.querySelector(`#${id} h2`);
      heading.parentElement.classList.toggle('done', Boolean(isDone));
      heading.ariaLabel = `${heading.textContent}: ${isDone ? 'done' : 'to do'}`;
    }
    for (const link of document.querySelectorAll('[data-app]')) link.href = APPS[link.dataset.app](location.href);
    if (when.check) document.querySelector('[data-check]').href = when.check;
    const next = order ? { href: order.page, textContent: 'Review my order' } : { href: '/', textContent: 'See the clusters' };
    Object.assign(document.querySelector('[data-continue]'), next);
  };

  /** Without an answer, the list stays as it is until the next poll. */
  const poll = () => refresh().catch((error) => { if (!(error instanceof wallet.Halt)) throw error; });

  document.addEventListener('click', ({ target }) => {
    if (target.matches('[data-continue]') && stored('order')) stored('order', { ...stored('order'), isDue: true });
    if (target.matches('[data-pays-elsewhere]')) {
      stored(`pays-elsewhere:${address().toLowerCase()}`, true);
      poll();
    }
    const { wish } = target.dataset;
    if (wish) begin(target, { kind: 'apply', wish: { kind: wish }, onDone: poll });
  });
  for (const event of ['account', 'renewed']) document.addEventListener(event, poll);
  setInterval(() => { if (!document.hidden) poll(); }, POLL_MS);
  poll();
  const askTerms = () => ask('/admission/terms', {}).then((answer) => { terms = answer; poll(); }, () => setTimeout(askTerms, POLL_MS));
  if (wallet.hasAdmissions) askTerms();
}
