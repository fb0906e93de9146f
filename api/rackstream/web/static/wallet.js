'use strict';

/* Asks the reader's own wallet to sign. The server encodes the transactions and reads what they did: see
   wallet_actions.py, subscription_actions.py, market/trade_routes.py and share_loans/loan_routes.py.
   A page without an owner is for whoever's wallet it is. Wallets are found as EIP-6963 says, and spoken to as EIP-1193 says. */
{
  const { owner: pageOwner, chain, network } = document.currentScript.dataset;
  const PATIENCE_MS = 15_000, POLL_MS = 400, MAX_POLL_MS = 15_000, SLOW_MS = 180_000;
  const BUSY = ['asking', 'signing', 'sent'];
  const SHARE_DECIMALS = 6;
  const UNKNOWN_CHAIN = 4902;

  /** What anybody can do for the owner, who gets the money. The rest is the owner's decision. */
  const FOR_OTHERS = { claim: 'Claim', refund: 'Refund', 'claim-loan': 'Claim' };
  /** Where the server says what a transaction did, if not at `transaction` beside the path that prepared it. */
  const FOLLOWED_AT = {
    subscribe: 'subscription', withdraw: 'subscription', refund: 'subscription', 'claim-loan': 'subscription',
    'post-offer': 'trade', 'take-offer': 'trade', 'cancel-offer': 'trade',
  };

  /** By the code of a wallet's error. */
  const REASONS = {
    4001: 'You declined in your wallet. Nothing was sent.',
    4100: 'Your wallet does not let this page use your account. Allow it there, then try again.',
    4200: 'Your wallet cannot do this.',
    4900: 'Your wallet has no connection. Nothing was sent.',
    4901: `Your wallet has no connection to ${network}. Nothing was sent.`,
    [-32002]: 'Your wallet already shows a request. Answer that one first.',
  };

  /** Ends an attempt with a sentence, and with what the reader can do: [label, function or address of a page]. */
  class Halt extends Error {
    constructor(text, ...choices) {
      super(text);
      this.choices = choices;
    }
  }

  const short = (address) => `${address.slice(0, 6)}…${address.slice(-4)}`;
  const isSame = (one, other) => one.toLowerCase() === other.toLowerCase();
  const pause = (milliseconds) => new Promise((done) => { setTimeout(done, milliseconds); });
  const codeOf = (error) => error?.data?.originalError?.code ?? error?.code;

  const announced = new Map();
  let chosen = null;
  addEventListener('eip6963:announceProvider', ({ detail }) => { announced.set(detail.info.uuid, detail); });
  dispatchEvent(new Event('eip6963:requestProvider'));

  /** The attempt that each place on the page shows. An earlier one may still wait for its wallet. */
  const attempts = new WeakMap();

  const show = (place, state, text, more = []) => {
    place.dataset.state = state;
    place.querySelector('[role="status"]').textContent = text;
    const earlier = place.querySelector('.more');
    if (earlier?.contains(document.activeElement)) place.querySelector('.button').focus();
    earlier?.remove();
    if (more.length) {
      const box = document.createElement('div');
      box.className = 'more';
      box.append(...more);
      place.append(box);
    }
    for (const button of place.querySelectorAll('.button')) button.setAttribute('aria-disabled', BUSY.includes(state));
  };

  const buttonOf = ([label, action]) => {
    const isLink = typeof action === 'string';
    const element = document.createElement(isLink ? 'a' : 'button');
    element.className = 'button quiet';
    element.textContent = label;
    if (isLink) element.href = action;
    else element.addEventListener('click', action);
    return element;
  };

  /** What the server answers. Its refusals are sentences for the reader. */
  const ask = async (owner, path) => {
    let answer, content;
    try {
      answer = await fetch(`/portfolio/${owner}/${path}`);
      content = await answer.json();
    } catch {
      throw new Halt('This page’s server did not answer. Try again in a moment.');
    }
    if (!answer.ok) throw new Halt(content.detail);
    return content;
  };

  const start = async (place, job) => {
    const attempt = {};
    let owner = pageOwner;
    attempts.set(place, attempt);
    const isShown = () => attempts.get(place) === attempt;
    const again = (changes) => () => start(place, { ...job, ...changes });

    /** A request to the wallet, which may take as long as the reader needs. */
    const request = async (provider, method, params) => {
      const late = setTimeout(() => {
        if (isShown()) show(place, 'late', 'Your wallet has not answered yet. Open it: the request may be waiting there.');
      }, PATIENCE_MS);
      try {
        return await provider.request({ method, params });
      } finally {
        clearTimeout(late);
      }
    };

    const findWallet = () => {
      dispatchEvent(new Event('eip6963:requestProvider'));
      const found = [...announced.values()];
      if (chosen) return chosen;
      if (found.length > 1) {
        throw new Halt('Which wallet do you want to use?', ...found.map(({ info, provider }) => [info.name, () => {
          chosen = provider;
          again()();
        }]));
      }
      const provider = found[0]?.provider ?? window.ethereum;
      if (!provider) throw new Halt(`This browser has no wallet. Open the page in one that has${owner ? `, or let somebody claim for you: the money always goes to ${short(owner)} or the address that it has chosen` : ''}.`);
      return provider;
    };

    const switchNetwork = (provider) => async () => {
      try {
        show(place, 'asking', `Confirm in your wallet that it switches to ${network}.`);
        await request(provider, 'wallet_switchEthereumChain', [{ chainId: chain }]);
        await again()();
      } catch (error) {
        end(codeOf(error) === UNKNOWN_CHAIN
          ? new Halt(`Your wallet does not know ${network} yet. Add it in the wallet’s settings, with chain id ${Number(chain)}, then try again.`)
          : error);
      }
    };

    const checkNetwork = async (provider) => {
      if (Number(await request(provider, 'eth_chainId')) !== Number(chain)) {
        throw new Halt(`Your wallet is on another network. Your shares and your income are on ${network}.`, [`Switch to ${network}`, switchNetwork(provider)]);
      }
    };

    /** The account that signs. Anybody may claim for the owner, who alone may do the rest. */
    const accountOf = async (provider) => {
      const accounts = await request(provider, 'eth_requestAccounts');
      owner ??= accounts[0];
      const own = accounts.find((one) => isSame(one, owner));
      if (own || job.isForOther) return own ?? accounts[0];
      const other = chosen ? [['Use another wallet', () => { chosen = null; again()(); }]] : [];
      const verb = FOR_OTHERS[job.kind];
      if (!verb) throw new Halt(`Only ${short(owner)} can change this. Your wallet uses ${short(accounts[0])}: choose the other account there, then try again.`, ...other);
      throw new Halt(
        `Your wallet uses ${short(accounts[0])}, and this portfolio belongs to ${short(owner)}. You can do this for it: you pay the network fee, it gets the money.`,
        [`${verb} for ${short(owner)}`, again({ isForOther: true })], ['Show my portfolio', `/portfolio/${accounts[0]}`], ...other,
      );
    };

    /** The wallet has a node of its own. Without the approval's block, it predicts that the next transaction fails. */
    const catchUp = async (provider, block) => {
      const until = performance.now() + PATIENCE_MS;
      const newest = () => Promise.race([provider.request({ method: 'eth_blockNumber' }), pause(PATIENCE_MS)]).then(Number, () => block);
      while (await newest() < block && performance.now() < until) await pause(POLL_MS);
    };

    /** Whether the transaction succeeded. After an approval, another one follows. */
    const follow = async (provider, hash, isApproval) => {
      const code = document.createElement('code');
      code.className = 'hash';
      code.textContent = hash;
      const sentAt = performance.now();
      show(place, 'sent', isApproval
        ? 'Sent. Once the network has confirmed it, your wallet asks you to sign once more.'
        : 'Sent. It is done as soon as the network confirms it. You can close this page.', ['Transaction ', code]);
      const path = FOLLOWED_AT[job.kind] ?? job.kind.replace(/[^/]+$/, 'transaction');
      for (let wait = POLL_MS; ; wait = Math.min(wait * 1.5, MAX_POLL_MS)) {
        await pause(wait);
        const outcome = await ask(owner, `${path}/${hash}?clusters=${job.clusters}`).catch(() => ({}));
        if (outcome.block) {
          if (isApproval && outcome.hasSucceeded) {
            await catchUp(provider, outcome.block);
            return true;
          }
          if (isShown()) show(place, outcome.hasSucceeded ? 'done' : 'failed', outcome.hasSucceeded ? outcome.text : `The transaction failed, and nothing was paid. ${outcome.text}`, ['Transaction ', code]);
          await renewFigures(outcome.block);
          return false;
        }
        if (performance.now() - sentAt > SLOW_MS && place.dataset.state === 'sent' && isShown()) {
          show(place, 'slow', 'The network has not confirmed it yet. Your wallet shows whether it still waits. If you replaced it there, reload this page.', ['Transaction ', code]);
        }
      }
    };

    const end = (error) => {
      if (!isShown()) return;
      const text = error instanceof Halt ? error.message : REASONS[codeOf(error)] ?? `Your wallet could not do this. It says: ${error?.message ?? error}`;
      show(place, 'refused', text, (error.choices ?? []).map(buttonOf));
    };

    try {
      const provider = findWallet();
      show(place, 'asking', 'Looking at your wallet. It may ask you to connect.');
      if (job.kind === 'watch') {
        await checkNetwork(provider);
        const options = { address: job.token, symbol: job.symbol, decimals: SHARE_DECIMALS };
        const isAdded = await request(provider, 'wallet_watchAsset', { type: 'ERC20', options });
        if (isShown()) show(place, 'done', isAdded ? `Your wallet shows ${job.symbol} now.` : `Your wallet did not add ${job.symbol}.`);
        return;
      }
      const from = await accountOf(provider);
      await checkNetwork(provider);
      for (let isApproved = true; isApproved;) {
        const { to, data, text, isApproval } = await ask(owner, `${job.kind}?${new URLSearchParams({ clusters: job.clusters, ...job.fields })}`);
        // A wallet that answers an earlier attempt late must not get a second transaction.
        if (!isShown()) return;
        show(place, 'signing', `${text} Check this in your wallet and sign. Nothing is sent before you do.`);
        const hash = await request(provider, 'eth_sendTransaction', [{ from, to, data, value: '0x0', chainId: chain }]);
        attempts.set(place, attempt);
        isApproved = await follow(provider, hash, isApproval);
      }
    } catch (error) {
      end(error);
    }
  };

  const begin = (element, job) => {
    const place = element.closest('.claim');
    if (!BUSY.includes(place.dataset.state)) start(place, job);
  };
  document.addEventListener('click', ({ target }) => {
    const button = target.closest('button[data-sign], button[data-watch]');
    if (!button) return;
    const { sign, clusters, watch, symbol } = button.dataset;
    begin(button, watch ? { kind: 'watch', token: watch, symbol } : { kind: sign, clusters });
  });
  document.addEventListener('submit', (event) => {
    const form = event.target.closest('form[data-sign]');
    if (!form) return;
    event.preventDefault();
    const { sign, clusters } = form.dataset;
    begin(form, { kind: sign, clusters, fields: Object.fromEntries(new FormData(form)) });
  });
}
