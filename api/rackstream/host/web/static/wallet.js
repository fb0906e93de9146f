'use strict';

/* Asks the visitor's own wallet to sign. The server encodes the transactions (kit/web/wallet.py) and reads what they
   did (outcomes.py). Wallets are found as EIP-6963 says, and spoken to as EIP-1193 says. On the local chain, the
   server's test account (trial_account.py) can take a wallet's place. */
const wallet = (() => {
  const { chain, network, chainParameters, kycUrl, hasAdmissions, hasTestAccount } = document.currentScript.dataset;
  /** The pages of an address act for that address. Other pages act for the connected wallet. */
  const pageOwner = location.pathname.match(/^\/portfolio\/(0x[0-9a-fA-F]{40})/)?.[1];
  const PATIENCE_MS = 15_000, POLL_MS = 400, MAX_POLL_MS = 15_000, SLOW_MS = 180_000, GIVE_UP_MS = 3_600_000;
  const BUSY = ['asking', 'signing', 'sent'];
  const SHARE_DECIMALS = 6;
  const DECLINED = 4001, UNAVAILABLE = -32002, INVALID_PARAMS = -32602;
  /** Some phone wallets report an unknown network only as an internal error. */
  const UNKNOWN_CHAIN = [4902, -32603];
  const NO_HASH = `0x${'0'.repeat(64)}`;

  /** Actions that anybody can send for the owner, who gets the money. Only the owner can send the others. */
  const FOR_OTHERS = { claim: 'Claim', refund: 'Refund' };
  const FOR_INVESTORS = ['subscribe', 'order', 'post-offer', 'purchase', 'lend', 'bid', 'share-loan/buy'];
  const PERSONAL_PAGES = /^\/(receipt\/\w+$|cluster\/\d+\/(market|share-loans))/;

  /** Messages for a wallet's error codes. */
  const REASONS = {
    4001: 'You declined in your wallet. Nothing was sent.',
    4100: 'Your wallet does not let this page use your account. Allow it there, then try again.',
    4200: 'Your wallet cannot do this.',
    4900: 'Your wallet has no connection.',
    4901: `Your wallet has no connection to ${network}.`,
  };

  /** The error codes that prove that a wallet has sent nothing. A wallet's node can cause the negative ones too. */
  const UNSENT = [DECLINED, 4100, 4200];

  /** Ends an attempt with a sentence, and with what the visitor can do: [label, function or address of a page]. */
  class Halt extends Error {
    constructor(text, ...choices) {
      super(text);
      this.choices = choices;
    }
  }

  /** A halt that is a normal part of the way, and no error. It has one choice, which takes the place of the form's button. */
  class NextStep extends Halt {}

  const stateOf = (error) => (error instanceof NextStep ? 'next' : 'refused');
  const short = (address) => `${address.slice(0, 6)}…${address.slice(-4)}`;
  const isSame = (one, other) => one.toLowerCase() === other.toLowerCase();
  const pause = (milliseconds) => new Promise((done) => { setTimeout(done, milliseconds); });
  const codeOf = (error) => error?.data?.originalError?.code ?? error?.code;
  const asSentence = (text) => `${text[0].toUpperCase()}${text.slice(1).replace(/\.?$/, '.')}`;
  /** Joins the results of an order's steps. Several steps can have the same result. */
  const joined = (earlier, text) => (earlier === text ? text : [earlier, text].filter(Boolean).join('\n'));
  const element = (tag, properties) => Object.assign(document.createElement(tag), properties);

  /** Reads a value that outlasts the page, or writes it. Without storage it lasts as long as the page. */
  const memory = new Map();
  const stored = (name, value) => {
    const key = `${chain}:${name}`;
    if (value !== undefined) memory.set(key, value);
    try {
      if (value !== undefined) localStorage.setItem(key, JSON.stringify(value));
      return JSON.parse(localStorage.getItem(key));
    } catch { return memory.get(key) ?? null; }
  };

  /** Reads or writes the step that this tab is sending. After a reload, the page finds out what became of it. */
  const underWay = (value) => {
    try {
      if (value !== undefined) sessionStorage.setItem(`${chain}:step`, JSON.stringify(value));
      return JSON.parse(sessionStorage.getItem(`${chain}:step`));
    } catch { return null; }
  };

  /** Fetches the server's answer, by POST if there is a body. Its refusals are sentences for the visitor. */
  const ask = async (path, body, headers = {}) => {
    let answer, content;
    try {
      answer = await fetch(path, !body ? { headers } : {
        method: 'POST', body: JSON.stringify(body), headers: { 'Content-Type': 'application/json' }, referrerPolicy: 'same-origin',
      });
      content = await answer.json();
    } catch {
      throw Object.assign(new Halt('This page’s server did not answer. Try again in a moment.'), { isUnanswered: true });
    }
    if (answer.ok) return content;
    const refusal = new Halt(path.startsWith('/admission/') ? asSentence(content.detail) : content.detail);
    throw Object.assign(refusal, { problem: content.code, lacksDollars: content.lacksDollars });
  };

  /* Places: parts of the page with buttons and a status line. */

  /** Rewrites the server's times as `sentence` does in kit/web/filters.py: a deadline at midnight is 24:00 of the day before. */
  const withDays = (text) => text.replace(/(\b(?:from|since|between) )?(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC/gi, (written, start = '', day, time) => {
    const endsDay = !start && time === '00:00';
    const [, date, month, year] = new Date(Date.parse(day) - (endsDay ? 86_400_000 : 0)).toUTCString().split(' ');
    return year ? `${start}${Number(date)} ${month} ${year}, ${endsDay ? '24:00' : time} UTC` : written;
  });

  const show = (place, state, text, more = []) => {
    place.dataset.state = state;
    // This line can be far from the button that reports in it.
    if (text && place.matches('.status')) requestAnimationFrame(() => place.scrollIntoView({ block: 'nearest' }));
    place.querySelector('[role="status"]').textContent = withDays(text);
    if (text && place.matches('[popover]:not(:popover-open)')) place.showPopover();
    const earlier = place.querySelector('.more');
    if (earlier?.contains(document.activeElement)) place.querySelector('.button:not([hidden])')?.focus();
    earlier?.remove();
    for (const button of place.querySelectorAll('.button')) button.setAttribute('aria-disabled', BUSY.includes(state));
    if (more.length) {
      const box = element('div', { className: 'more' });
      box.append(...more);
      place.append(box);
      if (state === 'next') box.scrollIntoView({ block: 'nearest' });
    }
  };

  const buttonOf = ([label, action]) => (typeof action === 'string'
    ? element('a', { className: 'button quiet', textContent: label, href: action })
    : element('button', { className: 'button quiet', textContent: label, type: 'button', onclick: action }));

  const wordsOf = (error) => {
    if (error instanceof Halt) return error.message;
    const problem = codeOf(error) === UNAVAILABLE
      ? 'Your wallet is busy, or cannot reach its node. If it shows a request, answer that one first.'
      : 'Your wallet could not do this.';
    return REASONS[codeOf(error)] ?? `${problem} It says: ${error?.message ?? error}`;
  };

  const refuse = (place, error) => show(place, stateOf(error), wordsOf(error), (error?.choices ?? []).map(buttonOf));

  /* Wallets: { id, name, provider }. */

  const testAccount = {
    id: 'test',
    name: 'Use the test account',
    provider: {
      async request({ method, params }) {
        if (method === 'eth_chainId') return chain;
        if (method === 'eth_requestAccounts') return [(await ask('/test-account/address', {})).address];
        if (method === 'eth_sendTransaction') return (await ask('/test-account/send', params[0])).hash;
        throw new Halt('The test account cannot do this.');
      },
    },
  };

  const announced = new Map();
  let chosen = null;
  addEventListener('eip6963:announceProvider', ({ detail: { info, provider } }) => {
    announced.set(info.uuid, { id: info.rdns, name: info.name, provider });
  });
  dispatchEvent(new Event('eip6963:requestProvider'));

  const browserWallets = () => {
    dispatchEvent(new Event('eip6963:requestProvider'));
    if (announced.size || !window.ethereum) return [...announced.values()];
    return [{ id: 'injected', name: 'Browser wallet', provider: window.ethereum }];
  };

  const connectedProvider = () => browserWallets().find(({ id }) => id === stored('account')?.wallet)?.provider;

  const allWallets = () => [...browserWallets(), ...hasTestAccount ? [testAccount] : []];

  /** One choice for each wallet. `retry` runs after a choice. */
  const walletChoices = (retry) => allWallets().map((one) => [one.name, () => { chosen = one; retry(); }]);

  /** The wallet that the visitor has chosen, or the only one. */
  const findWallet = (retry, job) => {
    const found = browserWallets();
    const known = chosen ?? allWallets().find(({ id }) => id === stored('account')?.wallet) ?? (found.length === 1 ? found[0] : null);
    if (known) return known;
    const forOwner = pageOwner ? `, or let somebody claim for you: the money always goes to ${short(pageOwner)} or the address that it has chosen` : '';
    const choices = walletChoices(retry);
    if (found.length) throw new Halt('Which wallet do you want to use?', ...choices);
    throw toChecklist(new Halt(`This browser has no wallet. Open the page in one that has${forOwner}.`, ...choices), job);
  };

  /* The way to the checklist (ready.js), and back to the order. */

  const isInvestment = ({ kind, fields }) => FOR_INVESTORS.includes(kind) && fields?.side !== 'sell';

  const checklistOf = (job) => {
    if (!job.form || !isInvestment(job)) return '/ready';
    const page = new URL(location.href), { kind, clusters = '' } = job;
    page.searchParams.delete('for');
    page.hash = job.form.closest('.ticket')?.id ?? page.hash;
    return `/ready?${new URLSearchParams({ ...job.fields, kind, clusters, page: page.href.slice(page.origin.length) })}`;
  };

  /** Somebody who cannot invest yet lands on the checklist. On the local chain, the page only links to it. */
  const toChecklist = (error, job) => {
    if (isInvestment(job) && !hasTestAccount) location.assign(checklistOf(job));
    if (location.pathname !== '/ready') error.choices.push(['Get ready', checklistOf(job)]);
    return error;
  };

  /** Fills in the order that has waited, and opens its review. A link can name any order, so only visible fields change. */
  const resumeOrder = () => {
    const order = stored('order');
    if (!order?.isDue) return;
    stored('order', null);
    const form = [...document.querySelectorAll('form[data-sign]')].find((one) => one.dataset.sign === order.kind
      && (one.dataset.clusters ?? '') === order.clusters && one.elements.side?.value === order.fields.side);
    if (!form || !isInvestment(order)) return;
    for (const [name, value] of Object.entries(order.fields)) {
      const field = form.elements.namedItem(name);
      if (field && !['hidden', 'checkbox'].includes(field.type)) field.value = value;
    }
    form.requestSubmit();
  };

  /* The connected account, behind the button in the page's head. */

  const strip = document.querySelector('.account');
  const address = () => stored('account')?.address;
  const followed = new WeakSet();

  const forAccount = (path) => {
    const url = new URL(path, location.origin);
    url.searchParams.set('for', address());
    return url.href.slice(url.origin.length);
  };

  /** Links to the pages of "my" address. */
  const personalise = (link) => {
    const path = link.dataset.path ?? link.getAttribute('href');
    const own = { '/portfolio': `/portfolio/${address()}`, '/keys': `/portfolio/${address()}/keys` }[path]
      ?? (PERSONAL_PAGES.test(path) ? forAccount(path) : null);
    if (!own) return;
    link.dataset.path = path;
    link.href = address() ? own : path;
  };

  const showAccount = async () => {
    const account = stored('account'), part = (name) => strip.querySelector(`[data-account="${name}"]`) ?? {};
    document.querySelectorAll('a[href^="/"]').forEach(personalise);
    for (const field of document.querySelectorAll('input[name="for"]')) field.value = account?.address ?? '';
    part('connect').hidden = Boolean(account);
    part('disconnect').hidden = !account;
    part('name').textContent = account ? `${account.wallet === testAccount.id ? 'Test account' : 'Wallet'} ${short(account.address)}` : 'No wallet connected';
    const status = account && await ask(`/portfolio/${account.address}/account`).catch(() => null);
    if (account?.address !== address()) return;
    part('status').textContent = status?.text ?? '';
    part('admission').hidden = Boolean(status?.isAdmitted);
    document.querySelector('.purse').textContent = `Wallet ${status?.dollars.slice(0, -3) ?? ''}`.trim();
    document.dispatchEvent(new Event('account'));
    showOwnView();
  };

  /** Reloads a page that has a personal part, for the connected account. */
  const showOwnView = () => {
    const page = new URL(location.href), own = address() ?? '';
    if (document.readyState !== 'complete' || !document.querySelector('[data-personal]') || (page.searchParams.get('for') ?? '') === own) return;
    page.searchParams.set('for', own);
    history.replaceState(null, '', page);
    renewFigures();
  };

  /** Keeps the page on the account that is selected in the connected wallet. */
  const followAccount = ({ id, provider }) => {
    if (followed.has(provider)) return;
    followed.add(provider);
    const select = ([first]) => {
      if (stored('account')?.wallet !== id) return;
      if (!first || !isSame(first, address())) stored('account', first ? { wallet: id, address: first } : null);
      showAccount();
    };
    provider.on?.('accountsChanged', select);
    // The account may have changed while no page was open. A locked wallet names none.
    provider.request({ method: 'eth_accounts' }).then((accounts) => {
      if (accounts.length && !isSame(accounts[0], address())) select(accounts);
    }).catch(() => {});
  };

  const followConnected = (wallets) => {
    const connected = wallets.find(({ id }) => id === stored('account')?.wallet);
    if (connected) followAccount(connected);
  };

  const connect = (found, account) => {
    stored('account', { wallet: found.id, address: account });
    followAccount(found);
    showAccount();
  };

  const disconnect = () => {
    chosen = null;
    stored('account', null);
    stored('chooses-account', true);
    showAccount();
  };

  /** Test dollars or admission, for the connected wallet or else for the test account. */
  const useFaucet = async (place, gift) => {
    try {
      show(place, 'sent', 'One moment.');
      if (!address()) connect(chosen = testAccount, (await ask('/test-account/address', {})).address);
      const { text } = await ask(`/test-account/${gift}`, { address: address() });
      await showAccount();
      show(place, 'done', text);
    } catch (error) {
      refuse(place, error);
    }
  };

  /** Turns a refusal into the next step, if the account or its loan wallet only lacks something that the pages can provide. */
  const withRemedy = async (place, account, error, job, retry) => {
    if (error.problem === 'loan-wallet-not-admitted') {
      const cluster = Number(job.clusters), wish = { kind: 'loan-wallet', clusterId: cluster };
      const admit = () => ask('/test-account/loan-wallet', { address: account, cluster }).then(retry, (failure) => refuse(place, failure));
      const apply = () => start(place, { kind: 'apply', wish, onDone: retry });
      const choice = hasTestAccount || hasAdmissions ? ['Admit my loan wallet', hasTestAccount ? admit : apply] : kycUrl && ['Ask my KYC provider', kycUrl];
      if (choice) return new NextStep('A loan wallet will hold your pledged shares. It must be admitted first, which you do only once.', choice);
    }
    const status = isInvestment(job) && await ask(`/portfolio/${account}/account`).catch(() => null);
    if (!status) return error;
    if (!status.isAdmitted) return toChecklist(new NextStep('To invest, your wallet must first be admitted.'), job);
    if (!error.lacksDollars) return error;
    if (status.dollars === '$0.00') return toChecklist(new NextStep('To invest, your wallet first needs dollars.'), job);
    error.choices.push(['Add dollars', checklistOf(job)]);
    return error;
  };

  /** The attempt that each place on the page shows. An earlier one may still wait for its wallet. */
  const attempts = new WeakMap();

  /** An optional field's placeholder, such as "All", says what an empty field means. Typing that word means the same. */
  const fieldsOf = (form) => {
    const fields = Object.fromEntries(new FormData(form));
    for (const { name, value, placeholder } of form.querySelectorAll('input[placeholder]:optional')) {
      if (name in fields && isSame(value.trim(), placeholder)) fields[name] = '';
    }
    return fields;
  };

  /** Shows the server's review (review.html) in front of the page; says whether the visitor agrees. */
  const isAgreed = (html, { isChanged }) => new Promise((answer) => {
    const dialog = element('dialog', { className: 'review', innerHTML: html });
    if (isChanged) dialog.querySelector('h2').after(element('p', { className: 'notice', textContent: 'This order has changed since you confirmed it. Check it again.' }));
    dialog.setAttribute('aria-labelledby', 'review-title');
    dialog.addEventListener('close', () => {
      dialog.remove();
      answer(dialog.returnValue === 'sign');
    });
    document.body.append(dialog);
    dialog.showModal();
    // Focus the dialog, so that reading starts at the amount and a held Enter key signs nothing.
    dialog.tabIndex = -1;
    dialog.focus();
    dialog.scrollTop = 0;
  });

  /** Does a job: `kind` is the server's route that prepares it, with `clusters` and `fields`. Optionally
      `prepare(account)` returns more fields, `onSent()` runs after each signature, and `onDone(account)` at the end.
      `form` is where the fields came from. `resumed` is the step that was under way before a reload. */
  const start = async (place, job) => {
    const attempt = {};
    let owner = pageOwner, { earlier } = job, provider, isTestAccount, minedIn, hasApproved;
    attempts.set(place, attempt);
    const isShown = () => attempts.get(place) === attempt;
    const again = (changes) => () => start(place, { ...job, ...changes });
    const order = () => ({ owner, kind: job.kind, clusters: job.clusters });
    const forget = () => { if (isShown()) unconfirmed.forget(order()); };
    // Keep the results of earlier steps in view, especially if a later one fails.
    const say = (state, text, more = []) => {
      if (isShown()) show(place, state, joined(earlier, text), [...more, ...(job.links ?? []).map(buttonOf)]);
    };
    /** What the chain has of an order that the visitor stops. */
    const sentSoFar = () => {
      if (earlier) return 'Nothing more was sent.';
      return hasApproved ? 'Only the approval was sent, which moves no money.' : 'Nothing was sent.';
    };
    const end = (error) => {
      const text = codeOf(error) === DECLINED ? `You declined in your wallet. ${sentSoFar()}` : wordsOf(error);
      say(stateOf(error), text, (error?.choices ?? []).map(buttonOf));
    };

    /** A request to the wallet, which may take as long as the visitor needs. */
    const request = async (method, params) => {
      const late = setTimeout(() => say('late', 'Your wallet has not answered yet. Open it: the request may be waiting there.'), PATIENCE_MS);
      if (isTestAccount) clearTimeout(late);
      try {
        return await provider.request({ method, params });
      } finally {
        clearTimeout(late);
      }
    };

    const changeNetwork = (verb, method, parameters) => async () => {
      try {
        say('asking', `Confirm in your wallet that it ${verb} ${network}.`);
        await request(method, [parameters]);
        await again()();
      } catch (error) {
        if (!UNKNOWN_CHAIN.includes(codeOf(error))) end(error);
        else if (chainParameters && verb !== 'adds') await changeNetwork('adds', 'wallet_addEthereumChain', JSON.parse(chainParameters))();
        else end(new Halt(`Your wallet does not know ${network} yet. Add it in the wallet’s settings, with chain id ${Number(chain)}, then try again.`));
      }
    };

    const checkNetwork = async () => {
      if (Number(await request('eth_chainId')) !== Number(chain)) {
        throw new Halt(
          `Your wallet is on another network. Your shares and your income are on ${network}.`,
          [`Switch to ${network}`, changeNetwork('switches to', 'wallet_switchEthereumChain', { chainId: chain })],
        );
      }
    };

    /** Asks the wallet to send. Invalid parameters prove that it sent nothing only if it has left the network. */
    const submit = (method, params) => request(method, params).catch(async (error) => {
      const obstacle = codeOf(error) === INVALID_PARAMS && await checkNetwork().catch((found) => found);
      throw obstacle instanceof Halt ? Object.assign(obstacle, { isUnsent: true }) : error;
    });

    /** A wallet silently repeats the account that it gave before. After a disconnection, it is made to ask (EIP-2255). */
    const requestAccounts = async () => {
      try {
        if (stored('chooses-account') && !isTestAccount) {
          await request('wallet_requestPermissions', [{ eth_accounts: {} }]).catch((error) => {
            // A wallet without this method can still connect.
            if ([DECLINED, UNAVAILABLE].includes(codeOf(error))) throw error;
          });
          stored('chooses-account', false);
        }
        return await request('eth_requestAccounts');
      } catch (error) {
        chosen = null;
        throw new Halt(wordsOf(error), ...allWallets().length > 1 ? walletChoices(again()) : []);
      }
    };

    /** The account that signs. Anybody may claim for the owner, who alone may do the rest. */
    const signerAmong = (accounts) => {
      owner ??= accounts[0];
      const own = accounts.find((one) => isSame(one, owner));
      if (own || job.isForOther) return own ?? accounts[0];
      const other = ['Use another account', () => { disconnect(); again()(); }];
      const verb = FOR_OTHERS[job.kind];
      if (!verb) throw new Halt(`Only ${short(owner)} can change this. Your wallet uses ${short(accounts[0])}.`, other);
      throw new Halt(
        `Your wallet uses ${short(accounts[0])}, and this portfolio belongs to ${short(owner)}. You can do this for it: you pay the network fee, it gets the money.`,
        [`${verb} for ${short(owner)}`, again({ isForOther: true })], ['Show my portfolio', `/portfolio/${accounts[0]}`], other,
      );
    };

    /** A wallet shows only a call's data, so the page shows the terms and asks. Risks must be accepted. */
    const review = async (step, consent) => {
      say('confirming', '');
      if (!await isAgreed(step.review, { isChanged: consent.isGiven })) throw new Halt(sentSoFar());
      consent.accept(step);
      say('asking', 'One moment.');
    };

    /** The wallet has a node of its own. Without the last step's block, it predicts that the next one fails. */
    const catchUp = async (block) => {
      const until = performance.now() + PATIENCE_MS;
      const newest = () => Promise.race([provider.request({ method: 'eth_blockNumber' }), pause(PATIENCE_MS)]).then(Number, () => block);
      while (await newest() < block && performance.now() < until) await pause(POLL_MS);
    };

    const named = (hash) => (hash === NO_HASH ? [] : ['Transaction ', element('code', { className: 'hash', textContent: hash })]);

    const dismissal = (label) => element('button', { className: 'link', type: 'button', textContent: label, onclick: () => { attempt.isDismissed = true; } });

    const forBatch = () => ({ owner, provider: provider ?? connectedProvider(), request: submit, again });

    /** Signs in (ERC-4361) and asks the admission service for `wish`. It waits for all that needs no provider. */
    const apply = async (from, wish) => {
      const { kind } = wish;
      if (isTestAccount || !hasAdmissions) return useFaucet(place, kind === 'gas' ? 'dollars' : kind);
      const { nonce, message } = await ask('/admission/challenge', { ...wish, wallet: from, origin: location.origin });
      say('signing', 'Sign in with your wallet. It costs nothing.');
      const bytes = Array.from(new TextEncoder().encode(message), (byte) => byte.toString(16).padStart(2, '0'));
      const signature = await request('personal_sign', [`0x${bytes.join('')}`, from]);
      let { code, state, reason } = await ask('/admission/application', { nonce, signature });
      stored(`sign-in:${from.toLowerCase()}`, code);
      if (kind === 'sign-in') return say('asking', 'One moment.');
      if (kind === 'admission') stored(`application:${from}`, code);
      while (kind !== 'admission' && state === 'approved' && isShown()) {
        say('sent', 'It is on its way to the network.');
        await pause(2 * POLL_MS);
        ({ state, reason } = await ask('/admission/status', { code }));
      }
      if (state === 'failed') throw new Halt(reason);
      say('done', '');
      return showAccount();
    };

    /** Polls a step's outcome. The server also finds it under another hash, or its cancellation, in the blocks after `since`. */
    const follow = async (step, hash, { since, sender, nonce, tally, batchId }) => {
      const sentAt = performance.now();
      let isDoubtShown = false;
      for (let wait = POLL_MS; performance.now() - sentAt < GIVE_UP_MS && !attempt.isDismissed; wait = Math.min(wait * 1.5, MAX_POLL_MS)) {
        const status = batchId ? await batches.statusOf(forBatch(), batchId) : { hash };
        hash = status.hash ?? NO_HASH;
        const outcome = await unconfirmed.lookUp(owner, { step, hash, watch: { since, sender, nonce, tally } }).catch(() => ({}));
        if (outcome.block && !step.isApproval) forget();
        if (outcome.isCancelled) throw new Halt('You cancelled it in your wallet. Only the network fee was paid.');
        // A tally includes the earlier steps.
        if (outcome.tally) earlier = '';
        if (outcome.block) return batchId ? batches.outcomeOf(forBatch(), step, outcome) : outcome;
        since = outcome.since ?? since;
        if (status.isDoubtful && !isDoubtShown) {
          isDoubtShown = true;
          const ways = job.resumed ? [] : batches.otherWays(forBatch(), step).map(buttonOf);
          say('slow', 'It is not known yet whether you paid. Your wallet reports a failure, but also does so after “Speed up”. This page keeps watching. Try again only if your wallet shows nothing pending.', ways);
        }
        if (performance.now() - sentAt > SLOW_MS && place.dataset.state === 'sent' && (batchId || hash !== NO_HASH)) {
          say('slow', 'The network has not confirmed it yet. Your wallet shows whether it waits, for example for other signers. This page keeps watching.', [...named(hash), dismissal('Stop watching')]);
        }
        await pause(wait);
      }
      if (attempt.isDismissed && hash === NO_HASH && !batchId) {
        forget();
        throw new Halt('Then nothing was sent.');
      }
      throw new Halt('The network has not confirmed it. Look in your wallet before you send it again: it can still happen.');
    };

    /** Asks the server for the next step. The platform pays fees only for a wallet that has signed in. */
    const nextStep = async (from, query) => {
      const plan = () => ask(`/portfolio/${owner}/${job.kind}?${query}`, null, { 'X-Sign-In': stored(`sign-in:${from.toLowerCase()}`) ?? '' })
        .catch(async (error) => { throw await withRemedy(place, owner, error, job, again()); });
      const unsponsored = (text) => new Halt(text, ['Pay the network fee myself', again({ batch: 'atomic' })]);
      let step = await plan();
      if (step.needsSignIn) {
        await apply(from, { kind: 'sign-in' }).catch((error) => { throw unsponsored(wordsOf(error)); });
        step = await plan();
      }
      if (step.needsSignIn) throw unsponsored('The platform cannot pay the network fee now.');
      return step;
    };

    /** Plans a step once more, to compare it. Without a signer, the server leaves out the network fee. */
    const replan = (from, query) => nextStep(from, new URLSearchParams([...query].filter(([name]) => name !== 'signer')));

    /** Signs step after step; returns the last one's outcome. */
    const signSteps = async (from) => {
      // A second claim or refund does no harm.
      const isGuarded = !isTestAccount && !FOR_OTHERS[job.kind];
      const guard = () => isGuarded && unconfirmed.check(order(), again, job.isRepeatAccepted);
      await guard();
      const query = new URLSearchParams({ clusters: job.clusters ?? '', ...job.fields, ...await job.prepare?.(owner) });
      const consent = newConsent({ collects: Boolean(FOR_OTHERS[job.kind]) });
      if (!isTestAccount) {
        query.set('signer', from);
        query.set('batch', job.batch ?? await batches.mode(provider, from));
      }
      for (let last = null, outcome = { block: 0 }, tally; ;) {
        const step = await nextStep(from, query);
        // A wallet that answers an earlier attempt late must not get a second transaction.
        if (!isShown()) return null;
        if (step.data === last?.data && step.to === last.to && !step.isApproval) throw new Halt('The server does not see your last transaction yet. Try again in a moment.');
        if (step.missingFee && !job.paysElsewhere && !await batches.paysElsewhere(provider, from)) {
          throw new Halt(step.missingFee, ['Get ready', checklistOf(job)], ['My wallet pays it another way', again({ paysElsewhere: true })]);
        }
        // The review of an order has announced the job that follows it, but not that job's risks.
        if (job.earlier && !consent.isGiven) consent.accept({ ...step, risks: [] });
        const needsReview = !consent.isGiven || !consent.covers(step);
        if (needsReview) await review(step, consent);
        const newest = await ask(`/portfolio/${from}/newest-block`);
        // During the review or the approval, the earlier order may have been mined, or the network changed.
        await guard();
        // A review can stay open for long. If the order has changed meanwhile, the next round asks again.
        if (needsReview && !consent.covers(await replan(from, query))) continue;
        await checkNetwork();
        say('signing', isTestAccount ? 'Signing.' : `${step.action}\n${step.paymaster ? 'The platform pays the network fee. ' : ''}Check this in your wallet and sign. Nothing is sent before you do.`);
        const isBatch = step.paymaster || step.calls.length > 1;
        const watch = { since: Math.max(newest.block, outcome.block), sender: step.paymaster ? '' : from, nonce: newest.nonce, tally };
        const remember = (hash) => {
          underWay({ ...order(), step, hash, watch, earlier, path: location.pathname, anchor: place.closest('[id]')?.id, at: Date.now() });
          if (isGuarded && !step.isApproval) unconfirmed.note(order(), { step, hash, watch });
        };
        const refused = (error) => {
          // After an accepted repeat, the note also stands for the earlier order.
          const isUnsent = error?.isUnsent || UNSENT.includes(codeOf(error));
          if (isUnsent && !job.isRepeatAccepted) unconfirmed.forget(order());
          throw error;
        };
        remember(NO_HASH);
        if (isBatch) watch.batchId = await batches.send(forBatch(), step, from).catch(refused);
        const transaction = { from, to: step.to, data: step.data, value: '0x0', chainId: chain };
        if (step.gas) transaction.gas = step.gas;
        const hash = isBatch ? NO_HASH : await submit('eth_sendTransaction', [transaction]).catch(refused);
        remember(hash);
        attempts.set(place, attempt);
        job.onSent?.();
        say('sent', !step.hasMore ? 'Sent. It is done as soon as the network confirms it. You can close this page.'
          : isTestAccount ? 'Sent. The next step follows.' : 'Sent. Once the network has confirmed it, your wallet asks you to sign once more.', named(hash));
        outcome = await follow(step, hash, watch);
        for (const [name, value] of Object.entries(step.fields)) query.set(name, value);
        if (!step.hasMore || !outcome.hasSucceeded) return outcome;
        if (step.isApproval) hasApproved = true;
        else {
          earlier = joined(earlier, outcome.text);
          minedIn = outcome.block;
          ({ tally } = outcome);
        }
        if (!isTestAccount) await catchUp(outcome.block);
        last = step;
      }
    };

    /** A renewal can remove the place, also before the outcome is known. */
    const keepOutcome = () => {
      if (!place.isConnected) document.querySelector('.last-outcome').textContent = place.querySelector('[role="status"]').textContent;
    };

    const finish = async (outcome, text, links) => {
      underWay(null);
      say(outcome.hasSucceeded ? 'done' : 'failed', outcome.hasSucceeded ? text : `The transaction failed, and nothing was paid. ${outcome.text}`, [...named(outcome.hash), ...links.map(buttonOf)]);
      if (outcome.hasSucceeded) {
        // Neither the form nor the checklist offers a completed order again.
        if (stored('order')?.kind === job.kind) stored('order', null);
        job.form?.reset();
        job.form?.dispatchEvent(new CustomEvent('ordered', { bubbles: true, detail: outcome }));
      }
      showAccount();
      await Promise.all([outcome.hasSucceeded && job.onDone?.(owner), renewFigures(outcome.block)]);
      keepOutcome();
    };

    const isOnOffer = () => [...document.querySelectorAll('main [data-sign]')]
      .some(({ dataset }) => dataset.sign === job.kind && dataset.clusters === job.clusters);
    // The page can renew itself while the review is open.
    const wasOnOffer = isOnOffer();

    /** A keeper or another tab may have taken the step. If the renewed page no longer offers it, the refusal is no error. */
    const catchUpWith = async (refusal) => {
      if (!wasOnOffer) return;
      const { block } = await ask(`/portfolio/${owner}/newest-block`).catch(() => ({}));
      await renewFigures(block);
      if (!isOnOffer()) say('done', `${refusal.message} This page was out of date. ${sentSoFar()}`);
      keepOutcome();
    };

    /** The links to show after an investment. Shares have no vote until they are delegated. */
    const nextLinks = () => [
      ...FOR_INVESTORS.includes(job.kind) ? [['See my portfolio', `/portfolio/${owner}`]] : [],
      ...job.form?.hasAttribute('data-has-vote') && !job.fields.price ? [['Give my shares a vote', () => start(place, { kind: 'delegate', clusters: job.clusters })]] : [],
    ];

    /** Shows the outcome of a step that was sent before a reload. Later steps are not sent unasked. */
    const resume = async ({ step, hash, watch }) => {
      say('sent', `This was under way when the page was left. Do not repeat it: the page is looking for it.\n${step.action}`, hash === NO_HASH && !watch.batchId ? [dismissal('I did not sign it')] : [...named(hash), dismissal('Stop watching')]);
      const outcome = await follow(step, hash, watch);
      const text = step.isApproval ? 'Only the approval was sent, which moves no money. Start again to go on.'
        : `${outcome.text}${step.hasMore ? '\nThe steps after it were not sent.' : ''}`;
      await finish(outcome, text, nextLinks());
    };

    try {
      if (job.resumed) {
        ({ owner } = job.resumed);
        await resume(job.resumed);
        return;
      }
      const found = findWallet(again(), job);
      ({ provider } = found);
      isTestAccount = found === testAccount;
      say('asking', isTestAccount ? 'One moment.' : 'Looking at your wallet. It may ask you to connect.');
      if (job.kind === 'watch') {
        await checkNetwork();
        const options = { address: job.token, symbol: job.symbol, decimals: SHARE_DECIMALS };
        const isAdded = await request('wallet_watchAsset', { type: 'ERC20', options });
        say('done', isAdded ? `Your wallet shows ${job.symbol} now.` : `Your wallet did not add ${job.symbol}.`);
        return;
      }
      const accounts = await requestAccounts();
      connect(found, accounts[0]);
      if (job.kind === 'connect') {
        say('done', '');
        await job.onDone?.(accounts[0]);
        return;
      }
      const from = signerAmong(accounts);
      await checkNetwork();
      if (job.kind === 'apply') {
        await apply(from, job.wish);
        await job.onDone();
        return;
      }
      const outcome = await signSteps(from);
      if (!outcome) return;
      const links = ['rent', 'extend-lease'].includes(job.kind) && outcome.lease ? [[`Open lease ${outcome.lease}`, `/lease/${outcome.lease}`]] : [];
      if (links.length && job.fields.key) {
        if (!isTestAccount) await catchUp(outcome.block);
        const fields = { lease: outcome.lease, key: job.fields.key, renews: job.fields.lease ?? '', new: 'yes' };
        await start(place, { kind: 'lease-key', form: job.form, fields, earlier: outcome.text, links });
        return;
      }
      await finish(outcome, outcome.text, [...links, ...outcome.hasSucceeded ? nextLinks() : []]);
    } catch (error) {
      // Leaving the page also ends its requests without an answer.
      if (!error?.isUnanswered) underWay(null);
      end(error);
      // The order has stopped halfway. The page must show what its earlier steps did.
      if (minedIn) await renewFigures(minedIn).then(keepOutcome);
      else if (error?.problem && !error.choices.length) await catchUpWith(error);
    }
  };

  const placeOf = (part) => part.closest('.claim, .account') ?? document.getElementById(part.dataset.place);
  const isBusy = (part) => BUSY.includes(placeOf(part).dataset.state);
  const begin = (part, job) => { if (!isBusy(part)) start(placeOf(part), job); };

  /** On the local chain, gives the wallet all that it lacks in one go, and then starts the order. */
  const getReady = async (place, job) => {
    try {
      show(place, 'sent', 'Getting a test wallet ready.');
      const found = browserWallets().find(({ id }) => id === stored('account')?.wallet) ?? (chosen = testAccount);
      connect(found, (await found.provider.request({ method: 'eth_requestAccounts' }))[0]);
      const { isAdmitted, dollars } = await ask(`/portfolio/${address()}/account`);
      if (!isAdmitted) await ask('/test-account/admission', { address: address() });
      if (dollars === '$0.00') await ask('/test-account/dollars', { address: address() });
      await showAccount();
    } catch (error) {
      return refuse(place, error);
    }
    return start(place, job);
  };

  const ACCOUNT_BUTTONS = {
    connect: (button) => begin(button, {
      kind: 'connect',
      onDone: (account) => {
        const page = { '/portfolio': '', '/keys': '/keys' }[location.pathname];
        if (page !== undefined) location.assign(`/portfolio/${account}${page}`);
      },
    }),
    disconnect: () => { disconnect(); show(strip, 'done', ''); strip.querySelector('[data-account="connect"]').focus(); },
    dollars: (button) => useFaucet(placeOf(button), 'dollars'),
    admission: (button) => useFaucet(placeOf(button), 'admission'),
  };

  document.addEventListener('click', ({ target }) => {
    const link = target.closest('a[href^="/"]');
    if (link) personalise(link);
    const button = target.closest('button[data-sign], button[data-watch], button[data-account]');
    if (!button || isBusy(button)) return;
    const { sign, clusters, watch, symbol, account } = button.dataset;
    if (account) ACCOUNT_BUTTONS[account](button);
    else begin(button, watch ? { kind: 'watch', token: watch, symbol } : { kind: sign, clusters });
  });
  // A changed order gets its own button back.
  document.addEventListener('input', ({ target: { form } }) => {
    const place = form?.matches('[data-sign]') && placeOf(form);
    if (place?.dataset?.state === 'next') show(place, 'done', '');
  });
  document.addEventListener('submit', (event) => {
    const form = event.target.closest('form[data-sign]');
    if (!form) return;
    event.preventDefault();
    const { sign, clusters } = form.dataset;
    const job = { kind: sign, clusters, form, fields: fieldsOf(form) };
    if (hasTestAccount && form.hasAttribute('data-unready') && !isBusy(form)) getReady(placeOf(form), job);
    else begin(form, job);
  });

  addEventListener('load', () => {
    showOwnView();
    resumeOrder();
    const resumed = underWay();
    if (!resumed?.watch || Date.now() - resumed.at > GIVE_UP_MS) return;
    const part = resumed.path === location.pathname && document.getElementById(resumed.anchor);
    const place = part && (part.matches('.claim') ? part : part.querySelector(`.claim:has([data-sign="${resumed.kind}"])`));
    start(place || strip, { kind: resumed.kind, clusters: resumed.clusters, earlier: resumed.earlier, resumed });
  });
  // A wallet can announce itself after the page has loaded.
  addEventListener('eip6963:announceProvider', () => followConnected([...announced.values()]));
  followConnected(browserWallets());
  showAccount();

  return {
    Halt, REASONS, address, ask, begin, chain, codeOf, connectedProvider, element, fieldsOf, hasAdmissions, isBusy,
    pause, refuse, short, show, stored, withDays, wordsOf,
    hasWallet: () => browserWallets().length > 0,
    isTestAccount: () => stored('account')?.wallet === testAccount.id,
  };
})();
