'use strict';

/* A ticket's total while it is typed, and the connected wallet's own figures: its balance, Max, and its position. */
{
  const { address, ask, fieldsOf, wordsOf } = wallet;
  const TYPING_MS = 150, NOBODY = `0x${'0'.repeat(40)}`;
  const BALANCES = { dollars: (amount) => `${amount} in your wallet`, shares: (amount) => `You can sell ${amount}` };

  /** The server's answers, as text: { dollars, shares, position }. */
  let own = {};

  /** Reads a balance as the server writes it. */
  const numberOf = (text) => Number(text.replace(/[$,]/g, ''));
  const query = (clusters, fields) => new URLSearchParams({ clusters, ...fields, since: new URLSearchParams(location.search).get('since') ?? '' });

  const showOwn = () => {
    for (const part of document.querySelectorAll('[data-own]')) {
      const amount = own[part.dataset.own];
      part.textContent = amount ? BALANCES[part.dataset.own](amount) : '';
      part.nextElementSibling.hidden = !amount || !numberOf(amount);
    }
    document.getElementById('position').innerHTML = own.position ?? '';
  };

  const readOwn = async () => {
    const account = address(), { clusters } = document.getElementById('position').dataset;
    const found = account && await Promise.all(['account', `position?${query(clusters)}`].map((path) => ask(`/portfolio/${account}/${path}`).catch(() => ({}))));
    if (account !== address()) return;
    own = Object.assign({}, ...found ?? []);
    showOwn();
  };

  /** Only the server reads what was typed. */
  const showTotal = async (form) => {
    const fields = fieldsOf(form), output = form.querySelector('output');
    const typed = form.querySelector('.field input').value;
    const isCurrent = () => JSON.stringify(fieldsOf(form)) === JSON.stringify(fields);
    await wallet.pause(TYPING_MS);
    if (!isCurrent()) return;
    const quote = typed && await ask(`/portfolio/${address() ?? NOBODY}/${output.dataset.quote ?? 'quote'}?${query(form.dataset.clusters, fields)}`).then((answer) => answer.text, wordsOf);
    if (isCurrent()) output.textContent = quote;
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
    if (/^(all|max)$/i.test(target.value)) fillMax(target.form);
    // An offer was chosen in the list beside the ticket.
    if (target.type === 'radio') location.hash = ticket.id;
    showTotal(target.form);
  });
  document.addEventListener('account', readOwn);
  document.addEventListener('renewed', () => {
    showOwn();
    readOwn();
    document.querySelectorAll('.ticket form').forEach(showTotal);
  });
  readOwn();
}
