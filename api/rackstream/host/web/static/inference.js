'use strict';

/* The chat, API keys, and a payment on its way. The browser calls the gateway directly: this page's server sees no
   question and no answer. What the gateway or the model says is only ever set as text. */
{
  const { Halt, address, ask, begin, element, isBusy, pause, refuse, show, stored } = wallet;
  const { gateway } = document.currentScript.dataset;
  const MAX_TOKENS = 512, REMEMBERED_MESSAGES = 10, MOVING_MS = 4_000;
  const NEW_KEY_PAUSES_MS = [500, 1_000, 2_000, 4_000];
  const UNPAID = [401, 402];

  /** The gateway's own messages advise settings, such as `max_tokens`, that the chat does not have. */
  const CANNOT_PAY = 'this chat’s key is no longer valid, or its limit or your balance is too low for another answer.';
  const REASONS = { context_length_exceeded: 'the conversation is too long for this model. Shorten your question, or reload the page to start again.' };

  /** The chain knows a key only by its address. Its name stays in this browser. */
  const nameOfKey = (key, name) => stored(`key-name:${key.toLowerCase()}`, name);
  const showKeyNames = () => {
    for (const part of document.querySelectorAll('[data-key]')) part.textContent = nameOfKey(part.dataset.key) ?? 'No name in this browser';
  };
  document.addEventListener('renewed', showKeyNames);
  showKeyNames();

  document.addEventListener('click', ({ target }) => {
    if (target.matches('[data-balance]')) target.form.elements.dollars.value = Number(target.dataset.balance) / 1e6;
  });

  /** A job that authorises a new API key; `use` has the hooks that get its secret. */
  const withNewKey = (kind, { name, ...fields }, use) => {
    let secret;
    return {
      kind,
      fields,
      async prepare(account) {
        const created = await ask(`/portfolio/${account}/new-key`, {});
        secret = created.apiKey;
        nameOfKey(created.key, name.trim() || `API key ending in ${secret.slice(-4)}`);
        return { key: created.key };
      },
      onSent: () => use.onSent?.(secret),
      onDone: (account) => use.onDone?.(secret, account),
    };
  };

  document.getElementById('new-key')?.addEventListener('submit', (event) => {
    event.preventDefault();
    const form = event.target, box = form.parentElement.querySelector('.secret');
    // Shown before the network confirms: a wallet with several signers can take days.
    const onSent = (secret) => {
      box.querySelector('code').textContent = secret;
      box.hidden = false;
    };
    begin(form, withNewKey('authorise-key', Object.fromEntries(new FormData(form)), { onSent }));
  });

  const fetchWithKey = async (path, secret) => {
    const answer = await fetch(gateway + path, { headers: { Authorization: `Bearer ${secret}` } })
      .catch(() => { throw new Halt('The gateway did not answer. Check the key, and try again in a moment.'); });
    if (!answer.ok) throw new Halt(`The gateway refused: ${(await answer.json()).detail}.`);
    return answer;
  };

  const showSpending = async (place, secret) => {
    const days = place.querySelector('.days'), heads = days.querySelectorAll('thead th');
    const money = (usd6) => dollars(Number(usd6));
    const read = async (path) => (await fetchWithKey(path, secret)).json();
    days.hidden = true;
    show(place, 'sent', 'Asking the gateway.');
    const [key, { usage, chargeUsd6 }] = await Promise.all([read('/v1/key'), read('/v1/usage?days=30')]);
    days.querySelector('tbody').replaceChildren(...usage.map((day) => {
      const row = element('tr', { role: 'row' });
      [day.day, day.model, day.requests, day.inputTokens, day.outputTokens, money(day.chargeUsd6)].forEach((value, i) => {
        row.appendChild(element('td', { role: 'cell', textContent: value.toLocaleString('en') })).dataset.head = heads[i].textContent;
      });
      return row;
    }));
    days.hidden = !usage.length;
    const until = key.expiresAt < 253_402_300_800 ? ` until ${new Date(key.expiresAt * 1000).toISOString().slice(0, 16).replace('T', ' ')} UTC` : '';
    const state = key.refusal ? `It cannot pay: ${key.refusal}.` : `It can pay ${money(key.roomUsd6)} more, within its limit of ${money(key.limitUsd6)}${until}.`;
    show(place, 'done', `The balance is ${money(key.balanceUsd6)}. This key spent ${money(chargeUsd6)} in the last 30 days. ${state}`);
  };

  document.getElementById('key-spending')?.addEventListener('submit', (event) => {
    event.preventDefault();
    const place = event.target.closest('.claim');
    showSpending(place, event.target.elements[0].value.trim()).catch((error) => refuse(place, error));
  });

  const downloadStatement = async (place, secret, month) => {
    show(place, 'sent', 'Asking the gateway.');
    const answer = await fetchWithKey(`/v1/usage/statement?${new URLSearchParams({ month })}`, secret);
    const name = `inference-${month}.csv`;
    element('a', { href: URL.createObjectURL(await answer.blob()), download: name }).click();
    show(place, 'done', `Downloaded ${name}.`);
  };

  const serverTime = Number(document.documentElement.dataset.now) * 1000 || Date.now();
  const monthField = document.getElementById('month');
  if (monthField) monthField.value ||= new Date(serverTime).toISOString().slice(0, 7);

  document.getElementById('key-statement')?.addEventListener('submit', (event) => {
    event.preventDefault();
    const place = event.target.closest('.claim');
    const key = document.getElementById('api-key');
    if (!key.reportValidity()) return;
    downloadStatement(place, key.value.trim(), event.target.elements.month.value).catch((error) => refuse(place, error));
  });

  /** The data of each server-sent event, parsed. */
  async function* eventsOf(answer) {
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = '', read; !(read = await reader.read()).done;) {
      const lines = (rest + read.value).split('\n');
      rest = lines.pop();
      for (const line of lines) {
        const data = line.startsWith('data:') && line.slice(5).trim();
        if (data && data !== '[DONE]') yield JSON.parse(data);
      }
    }
  }

  /** A paragraph with the cost of an answer, with a link to the payment's trace. */
  const billOf = async (id) => {
    const bill = element('p', { className: 'bill' });
    try {
      const { receipt } = await (await fetch(`${gateway}/v1/receipts/${id}`)).json();
      bill.append(
        element('b', { textContent: dollars(Number(receipt.chargeUsd6)) }),
        ` for ${receipt.inputTokens} tokens in and ${receipt.outputTokens} out, on cluster ${receipt.clusterId}. `,
      );
    } catch {
      bill.append('The receipt has the cost. ');
    }
    bill.append(element('a', { href: `/receipt/${encodeURIComponent(id)}`, textContent: 'Follow this payment' }));
    return bill;
  };

  const form = document.getElementById('chat');
  if (form) {
    const place = form.closest('.claim'), log = place.querySelector('.conversation'), { question } = form.elements;
    const messages = [];
    const keyName = (account) => `chat-key:${gateway}:${account.toLowerCase()}`;

    const converse = async (secret, pauses = []) => {
      const asked = { role: 'user', content: question.value };
      const model = document.querySelector('input[name="model"]:checked').value;
      show(place, 'sent', 'Asking the model.');
      const answer = await fetch(`${gateway}/v1/chat/completions`, {
        method: 'POST',
        headers: { Authorization: `Bearer ${secret}`, 'Content-Type': 'application/json' },
        body: JSON.stringify({ model, messages: [...messages.slice(-REMEMBERED_MESSAGES), asked], stream: true, max_tokens: MAX_TOKENS }),
      }).catch(() => { throw new Halt('The gateway did not answer. Try again in a moment.'); });
      if (UNPAID.includes(answer.status) && pauses.length) {
        // The gateway's node may not have the new key's block yet.
        await pause(pauses[0]);
        return converse(secret, pauses.slice(1));
      }
      if (!answer.ok) {
        const error = (await answer.json().catch(() => null))?.error, isUnpaid = UNPAID.includes(answer.status);
        const reason = (isUnpaid ? CANNOT_PAY : REASONS[error?.code]) ?? error?.message ?? `status ${answer.status}`;
        throw new Halt(`The gateway refused, and charged nothing: ${reason}`, ...isUnpaid ? [['Pay with a new key', openChat]] : []);
      }
      const turn = element('li'), text = element('p', { className: 'answer', dir: 'auto' });
      turn.append(element('p', { className: 'question', dir: 'auto', textContent: asked.content }), text);
      log.append(turn);
      question.value = '';
      let failure = null;
      try {
        for await (const { choices, error } of eventsOf(answer)) {
          failure ??= error?.message;
          text.append(choices?.[0]?.delta?.content ?? '');
        }
      } catch {
        failure = 'the connection broke';
      }
      messages.push(asked, { role: 'assistant', content: text.textContent });
      turn.append(await billOf(answer.headers.get('Receipt-Id')));
      if (failure) throw new Halt(`The answer stopped early: ${failure}. You pay only for what was delivered.`);
      return show(place, 'done', '');
    };

    const send = (secret, pauses) => converse(secret, pauses).catch((error) => refuse(place, error));
    const openChat = () => begin(form, withNewKey('open-chat', { name: 'Chat in this browser' }, {
      onDone: (secret, account) => send(stored(keyName(account), secret), NEW_KEY_PAUSES_MS),
    }));

    form.addEventListener('submit', (event) => {
      event.preventDefault();
      question.value = question.value.trim();
      if (isBusy(form) || !form.reportValidity()) return;
      const secret = address() && stored(keyName(address()));
      if (secret) send(secret);
      else openChat();
    });
    question.addEventListener('keydown', (event) => {
      if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return;
      event.preventDefault();
      form.requestSubmit();
    });
  }

  const watchPayment = async () => {
    while (document.querySelector('[data-moving]')) {
      await pause(MOVING_MS);
      if (!document.hidden) await renewFigures();
    }
  };
  watchPayment();
}
