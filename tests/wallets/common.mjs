/* The node and the server of both test wallets. Their first arguments are NODE_URL WALLET_PORT. */
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import * as viem from 'viem';
import { generatePrivateKey, privateKeyToAccount } from 'viem/accounts';
import { baseSepolia as chain } from 'viem/chains';

export const [nodeUrl, walletPort] = process.argv.slice(2);
export const HOST = '127.0.0.1';
export const chainId = viem.toHex(chain.id);
export const owner = privateKeyToAccount(generatePrivateKey());
const FACTORY = '0x4e59b44847b379578588920cA78FbF26c0B4956C';

export const node = viem.createTestClient({ chain, mode: 'anvil', transport: viem.http(nodeUrl), pollingInterval: 100 })
  .extend(viem.publicActions).extend(viem.walletActions);

export async function richKey() {
  const key = generatePrivateKey();
  await node.setBalance({ address: privateKeyToAccount(key).address, value: 10n ** 21n });
  return key;
}

export async function create(name, salt) {
  const { bytecode } = JSON.parse(readFileSync(`node_modules/@account-abstraction/contracts/artifacts/${name}.json`));
  const hash = await node.sendTransaction({ account: privateKeyToAccount(await richKey()), to: FACTORY, data: salt + bytecode.slice(2) });
  await node.waitForTransactionReceipt({ hash });
  return viem.getCreate2Address({ from: FACTORY, salt, bytecode });
}

/** Answers a POST of { method, params }. The node answers the methods that the wallet lacks. */
export function serve(ownMethods) {
  const methods = {
    eth_accounts: () => [owner.address],
    eth_requestAccounts: () => [owner.address],
    personal_sign: (raw) => owner.signMessage({ message: { raw } }),
    ...ownMethods,
  };
  createServer(async (request, response) => {
    try {
      const { method, params } = await json(request);
      const result = await (method in methods ? methods[method](...params) : node.request({ method, params }));
      response.end(JSON.stringify({ result }));
    } catch (error) {
      response.end(JSON.stringify({ error: { code: error.code ?? -32603, message: error.details ?? error.message } }));
    }
  }).listen(Number(walletPort), HOST);
}
