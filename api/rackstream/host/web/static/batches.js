'use strict';

/* Sends a step's calls as one atomic batch (EIP-5792), with the platform's paymaster if the step has one (ERC-7677).
   A `job` is wallet.js's attempt: { owner, provider, request, again }. */
const batches = (() => {
  const ANSWER_MS = 3_000;
  /** A wallet's errors that mean "not as a batch", such as a declined upgrade of the account. */
  const NO_BATCH = [4200, -32601, 5700, 5710, 5740, 5750, 5760];

  /** A wallet's answer to a question that needs no confirmation; {} if it gives none. */
  const query = async (provider, method, params) => await Promise.race([provider?.request({ method, params }), wallet.pause(ANSWER_MS)]).catch(() => null) ?? {};

  const capabilitiesOf = async (provider, account) => {
    const byChain = await query(provider, 'wallet_getCapabilities', [account, [wallet.chain]]);
    const of = (id) => Object.entries(byChain).find(([key]) => Number(key) === id)?.[1];
    // Chain 0 stands for all chains.
    return { ...of(0), ...of(Number(wallet.chain)) };
  };

  /** Whether the visitor or the wallet says that it can pay fees without ETH. MetaMask can take them from tokens. */
  const paysElsewhere = async (provider, account) => Boolean(wallet.stored(`pays-elsewhere:${account.toLowerCase()}`)
    ?? (await capabilitiesOf(provider, account)).alternateGasFees?.supported);

  /** 'atomic' if the wallet can send batches, 'sponsored' if it can also use a paymaster; else ''. */
  const mode = async (provider, account) => {
    const { atomic, paymasterService } = await capabilitiesOf(provider, account);
    if (!['supported', 'ready'].includes(atomic?.status)) return '';
    return paymasterService?.supported ? 'sponsored' : 'atomic';
  };

  /** The contract's reason for refusing a batch; null if it would pass now. */
  const obstacleOf = ({ owner }, { calls }) => wallet.ask(`/portfolio/${owner}/obstacle?calls=${calls.map(({ to, data }) => `${to}:${data}`)}`)
    .then(() => null, (error) => (error.problem === 'transaction-refused' ? error.message : null));

  /** The choices after a wallet has reported a failure. Each first checks that the batch was not mined after all. */
  const otherWays = (job, step, isRepeatAccepted = false) => [
    ...step.paymaster ? [['Pay the network fee myself', job.again({ batch: 'atomic', isRepeatAccepted })]] : [],
    ['Sign them one by one', job.again({ batch: '', isRepeatAccepted })],
  ];

  /** Sends the batch and returns its id. */
  const send = async (job, step, from) => {
    const calls = step.calls.map(({ to, data }) => ({ to, data, value: '0x0' }));
    const capabilities = step.paymaster ? { paymasterService: { url: location.origin + step.paymaster, context: {}, optional: true } } : {};
    try {
      return (await job.request('wallet_sendCalls', [{ version: '2.0.0', from, chainId: wallet.chain, atomicRequired: true, calls, capabilities }])).id;
    } catch (error) {
      const code = wallet.codeOf(error);
      if (error?.isUnsent || (code in wallet.REASONS && !NO_BATCH.includes(code))) throw error;
      if (NO_BATCH.includes(code)) {
        const halt = new wallet.Halt('Your wallet did not take the steps together. Nothing was sent.', ['Sign them one by one', job.again({ batch: '' })]);
        throw Object.assign(halt, { isUnsent: true });
      }
      throw new wallet.Halt(`${wallet.wordsOf(error)}\nCheck in your wallet that nothing is pending before you try again.`, ...otherWays(job, step, true));
    }
  };

  /** What the wallet says of a batch. A failure without a hash proves nothing: MetaMask also reports one after "Speed up". */
  const statusOf = async (job, id) => {
    const { status, receipts } = await query(job.provider, 'wallet_getCallsStatus', [id]);
    const hash = receipts?.at(-1)?.transactionHash;
    return { hash, isDoubtful: status >= 400 && !hash };
  };

  /** The outcome of the batch's `last` call, with the results of the others, or with the reason of its failure. */
  const outcomeOf = async (job, step, last) => {
    if (!last.hasSucceeded) return { ...last, text: await obstacleOf(job, step) ?? last.text };
    if (last.tally) return last;
    const others = await Promise.all(step.calls.slice(0, -1).filter((call) => !call.isApproval)
      .map(({ to, data }) => wallet.ask(`/portfolio/${job.owner}/transaction/${last.hash}?${new URLSearchParams({ to, data })}`).catch(() => ({}))));
    return { ...last, text: [...new Set([...others, last].filter((one) => one.hasSucceeded).map(({ text }) => text))].join('\n') };
  };

  return { mode, otherWays, outcomeOf, paysElsewhere, send, statusOf };
})();
