/* A wallet in the page, as EIP-1193 and EIP-6963 describe it. The test answers its requests: `answerWallet`. */
(() => {
  const provider = Object.freeze({
    on(name, listener) { addEventListener(`wallet:${name}`, ({ detail }) => listener(detail)); },
    removeListener() {},
    async request({ method, params }) {
      const { result, error, isSilent } = await window.answerWallet(method, params ?? []);
      if (isSilent) await new Promise(() => {});
      if (error) throw Object.assign(new Error(error.message), { code: error.code });
      return result;
    },
  });
  const announce = () => {
    for (const name of window.walletNames) {
      const info = { uuid: `00000000-0000-4000-8000-${name.length}`, name, icon: 'data:image/svg+xml,', rdns: 'test.wallet' };
      dispatchEvent(new CustomEvent('eip6963:announceProvider', { detail: Object.freeze({ info, provider }) }));
    }
  };
  addEventListener('eip6963:requestProvider', announce);
  announce();
})();
