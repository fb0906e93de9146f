'use strict';

/* A ticket's total and prospects while it is typed, its checklist and its receipt, and the connected wallet's own figures:
   its balance, Max, its position, and its part of the income and of a sale. */
{
  const { address, ask, element, fieldsOf, wordsOf } = wallet;
  const TYPING_MS = 150, NOBODY = `0x${'0'.repeat(40)}`;
  const BALANCES = { dollars: (amount) => `${amount} in your wallet`, shares: (amount) => `You can sell ${amount}` };

  /** The server's answers, as text: { dollars, isAdmitted, shares, position, part, payout }. */
  let own = {};

  /** Each form's last quote: { text, cost, prospects }, or the refusal { text, lacksDollars }. */
  const quotes = new WeakMap();

  /** The server's picture of who gets paid, without the wallet's part. */
  const payoutBox = () => document.querySelector('.trouble .payout');
  let plainPayout = payoutBox()?.innerHTML;

  /** Reads a balance as the server writes it. */
  const numberOf = (text) => Number(text.replace(/[$,]/g, ''));
  const query = (clusters, fields) => new URLSearchParams({ clusters, ...fields });

  /** Ticks off what the wallet has. While it lacks something, the form's button gets it ready, and then goes on. */
  const showReadiness = (list) => {
    const form = list.closest('form'), label = form.querySelector('[data-label]'), { cost = '$0.01', lacksDollars } = quotes.get(form) ?? {};
    const isKnown = Boolean(address() && own.dollars);
    const has = { wallet: address(), admission: isKnown && own.isAdmitted, dollars: isKnown && !lacksDollars && numberOf(own.dollars) >= numberOf(cost) };
    for (const item of list.children) {
      const isDone = Boolean(has[item.dataset.need]);
      item.classList.toggle('done', isDone);
      item.ariaLabel = `${item.textContent}: ${isDone ? 'done' : 'to do'}`;
    }
    list.hidden = address() ? !isKnown || Object.values(has).every(Boolean) : false;
    // A wallet that is not connected yet may have everything.
    const lacksBasics = isKnown ? !own.isAdmitted || !numberOf(own.dollars) : !address() && !wallet.hasWallet();
    form.toggleAttribute('data-unready', lacksBasics);
    label.dataset.label ||= label.textContent;
    label.textContent = lacksBasics ? 'Get ready' : label.dataset.label;
  };

  const showQuote = (form) => {
    const { text = '', prospects = '' } = quotes.get(form) ?? {};
    for (const output of form.querySelectorAll('output')) output.textContent = text;
    for (const part of form.querySelectorAll('.prospects')) part.innerHTML = prospects.trim();
    form.querySelectorAll('.readiness').forEach(showReadiness);
  };

  const showOwn = () => {
    for (const part of document.querySelectorAll('[data-own]')) {
      const amount = own[part.dataset.own];
      part.textContent = amount ? BALANCES[part.dataset.own](amount) : '';
      part.nextElementSibling.hidden = !amount || !numberOf(amount);
    }
    for (const place of document.querySelectorAll('#position')) place.innerHTML = own.position ?? '';
    for (const place of document.querySelectorAll('#own-part')) place.innerHTML = own.part ?? '';
    if (payoutBox()) payoutBox().innerHTML = own.payout ?? plainPayout;
    document.querySelectorAll('.ticket form').forEach(showQuote);
  };

  const readOwn = async () => {
    const account = address(), clusters = document.getElementById('position')?.dataset.clusters;
    if (!clusters) return;
    const found = account && await Promise.all(['account', `position?${query(clusters)}`].map((path) => ask(`/portfolio/${account}/${path}`).catch(() => ({}))));
    if (account !== address()) return;
    own = Object.assign({}, ...found ?? []);
    showOwn();
  };

  /** Only the server reads what was typed. */
  const showTotal = async (form) => {
    const account = address(), fields = fieldsOf(form), output = form.querySelector('output');
    if (!output) return;
    const typed = form.querySelector('.field input').value;
    const isCurrent = () => account === address() && JSON.stringify(fieldsOf(form)) === JSON.stringify(fields);
    await wallet.pause(TYPING_MS);
    if (!isCurrent()) return;
    const path = `/portfolio/${account ?? NOBODY}/${output.dataset.quote ?? 'quote'}?${query(form.dataset.clusters, fields)}`;
    const quote = typed ? await ask(path).catch((error) => ({ text: wordsOf(error), lacksDollars: error.lacksDollars })) : {};
    if (!isCurrent()) return;
    quotes.set(form, quote);
    showQuote(form);
  };

  const refresh = () => {
    readOwn();
    document.querySelectorAll('.ticket form').forEach(showTotal);
  };

  /** Puts a receipt in the form's place. The place's status line says what was done, and links the transaction. */
  const showReceipt = (form, minedAt) => {
    const place = form.closest('.claim'), receipt = element('div', { className: 'receipt' });
    const time = new Date(minedAt * 1000).toISOString().slice(0, 16).replace('T', ' ');
    const cluster = element('bdi', { textContent: document.querySelector('h1 bdi').textContent });
    const about = element('small');
    about.append(cluster, `, ${wallet.withDays(`${time} UTC`)}`);
    receipt.append(element('h2', { textContent: 'Receipt', tabIndex: -1 }), about);
    const prospects = element('div', { className: 'prospects', innerHTML: quotes.get(form)?.prospects?.trim() ?? '' });
    const again = element('button', { className: 'link again', type: 'button', textContent: 'New order' });
    again.onclick = () => {
      for (const part of [receipt, prospects, again]) part.remove();
      wallet.show(place, 'done', '');
      delete place.dataset.state;
      renewFigures();
      form.querySelector('.field input').focus();
    };
    place.prepend(receipt);
    place.querySelector('.note').after(prospects);
    place.append(again);
    receipt.firstChild.focus();
    for (const box of form.querySelectorAll('[type="checkbox"]')) box.checked = false;
    for (const options of form.querySelectorAll('details')) options.open = false;
    quotes.delete(form);
    showQuote(form);
  };

  const fillMax = (form) => {
    const { max, price, limit } = form.querySelector('[data-max]').dataset;
    if (!own[max]) return;
    const balance = numberOf(own[max]);
    form.querySelector('.field input').value = Math.min(price ? Math.floor(balance / price) : balance, limit ?? Infinity);
    if (form.elements.unit) form.elements.unit.value = max;
  };

  document.addEventListener('click', ({ target }) => {
    if (!target.matches('[data-max]')) return;
    fillMax(target.form);
    showTotal(target.form);
  });
  document.addEventListener('input', ({ target }) => {
    const ticket = target.form?.closest('.ticket');
    if (!ticket) return;
    if (/^(all|max)$/i.test(target.value) && target === target.form.querySelector('.field:has(+ .balance) input')) fillMax(target.form);
    showTotal(target.form);
  });
  document.addEventListener('account', refresh);
  document.addEventListener('ordered', ({ target, detail }) => { if (target.closest('.ticket .claim')) showReceipt(target, detail.time); });
  document.addEventListener('renewing', () => { if (payoutBox()) payoutBox().innerHTML = plainPayout; });
  document.addEventListener('renewed', () => {
    plainPayout = payoutBox()?.innerHTML;
    showOwn();
    refresh();
  });
  refresh();
}
