'use strict';

/* Guards against paying twice. A step is noted before the wallet gets it, and forgotten once the visitor has seen its
   outcome. All tabs share the notes. An `order` is { owner, kind, clusters }. */
const unconfirmed = (() => {
  const KEEP_MS = 7 * 86_400_000;

  const keyOf = ({ owner, kind, clusters }) => `unconfirmed:${owner.toLowerCase()}:${kind}:${clusters ?? ''}`;
  const note = (order, sent) => wallet.stored(keyOf(order), { ...sent, at: Date.now() });
  const forget = (order) => wallet.stored(keyOf(order), null);

  /** Asks the server once what the chain says of a step. Without an outcome, `since` is where the search goes on. */
  const lookUp = async (owner, { step, hash, watch: { since, sender, nonce, tally } }) => {
    const { to, data } = step.calls?.at(-1) ?? step;
    const outcome = await wallet.ask(`/portfolio/${owner}/transaction/${hash}?${new URLSearchParams({ to, data, since, sender, nonce, ...tally })}`);
    if (outcome.block) rememberBlock(outcome.block);
    return outcome;
  };

  /** Halts if an earlier step of this order was mined unseen, or may still be. */
  const check = async (order, again, isRepeatAccepted) => {
    const sent = wallet.stored(keyOf(order));
    if (!sent || Date.now() - sent.at > KEEP_MS) return;
    let outcome = await lookUp(order.owner, sent);
    while (outcome.since > sent.watch.since) {
      sent.watch.since = outcome.since;
      wallet.stored(keyOf(order), sent);
      outcome = await lookUp(order.owner, sent);
    }
    if (outcome.block) forget(order);
    if (outcome.hasSucceeded) {
      renewFigures(outcome.block);
      throw new wallet.Halt(`Your earlier order went through, so this one was not sent.\n${outcome.text}`, ['Send this one too', again()]);
    }
    if (!outcome.block && !isRepeatAccepted) {
      throw new wallet.Halt(
        'Your earlier order is not confirmed, and may still go through. Look in your wallet first, or you could pay twice.',
        ['Check again', again()], ['Send this one too', again({ isRepeatAccepted: true })],
      );
    }
  };

  return { check, forget, lookUp, note };
})();
