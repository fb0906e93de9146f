/* A smart wallet with all that it needs: EntryPoint 0.8, the bundler Alto and an ERC-7677 paymaster.

   Usage: node wallet.mjs NODE_URL WALLET_PORT BUNDLER_PORT PAYMASTER_PORT
   The wallet is a new key whose account delegates by EIP-7702. It answers a POST of { method, params }. */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { paymaster } from '@pimlico/mock-paymaster';
import * as viem from 'viem';
import * as erc4337 from 'viem/account-abstraction';
import { generatePrivateKey, privateKeyToAccount } from 'viem/accounts';
import { baseSepolia as chain } from 'viem/chains';

const [nodeUrl, walletPort, bundlerPort, paymasterPort] = process.argv.slice(2);
const HOST = '127.0.0.1', bundlerUrl = `http://${HOST}:${bundlerPort}`, chainId = viem.toHex(chain.id);
const FACTORY = '0x4e59b44847b379578588920cA78FbF26c0B4956C';
/** Gives the EntryPoint its canonical address, which account and paymaster have built in. */
const CANONICAL_SALT = '0x0a59dbff790c23c976a548690c27297883cc66b4c67024f9117b0238995e35e9';
const RETURNS_MAX_UINT = '0x5f195f5260205ff3';

const node = viem.createTestClient({ chain, mode: 'anvil', transport: viem.http(nodeUrl), pollingInterval: 100 })
  .extend(viem.publicActions).extend(viem.walletActions);

async function richKey() {
  const key = generatePrivateKey();
  await node.setBalance({ address: privateKeyToAccount(key).address, value: 10n ** 21n });
  return key;
}

async function create(name, salt) {
  const { bytecode } = JSON.parse(readFileSync(`node_modules/@account-abstraction/contracts/artifacts/${name}.json`));
  const hash = await node.sendTransaction({ account: privateKeyToAccount(await richKey()), to: FACTORY, data: salt + bytecode.slice(2) });
  await node.waitForTransactionReceipt({ hash });
  return viem.getCreate2Address({ from: FACTORY, salt, bytecode });
}

async function startBundler(entryPoint) {
  const options = {
    port: bundlerPort, 'rpc-url': nodeUrl, entrypoints: entryPoint, 'safe-mode': false, 'log-level': 'error',
    'executor-private-keys': await richKey(), 'utility-private-key': await richKey(),
  };
  const words = Object.entries(options).flatMap(([name, value]) => [`--${name}`, `${value}`]);
  // With variables or a .env file, Alto could report to Sentry.
  const alto = spawn(process.execPath, ['node_modules/@pimlico/alto/esm/cli/alto.js', ...words], { env: { DOTENV_CONFIG_PATH: '/dev/null' }, stdio: 'inherit' });
  alto.on('exit', () => process.exit(1));
  process.on('exit', () => alto.kill('SIGKILL'));
  process.on('SIGTERM', () => process.exit(0));
  while (!await fetch(`${bundlerUrl}/health`).then(({ ok }) => ok, () => false)) await sleep(200);
}

await startBundler(await create('EntryPoint', CANONICAL_SALT));
// The paymaster starts only if it has a deposit at the older EntryPoints too.
await node.setCode({ address: erc4337.entryPoint06Address, bytecode: RETURNS_MAX_UINT });
await node.setCode({ address: erc4337.entryPoint07Address, bytecode: RETURNS_MAX_UINT });
await paymaster({ anvilRpc: nodeUrl, altoRpc: bundlerUrl, host: HOST, port: Number(paymasterPort) }).start();

const owner = privateKeyToAccount(generatePrivateKey());
const account = await erc4337.toSimple7702SmartAccount({ client: node, owner, implementation: await create('Simple7702Account', viem.zeroHash) });
// This paymaster does not know the factory "0x7702".
account.getFactoryArgs = async () => ({});
const bundler = erc4337.createBundlerClient({ account, client: node, transport: viem.http(bundlerUrl, { timeout: 60_000 }) });

const METHODS = {
  eth_requestAccounts: () => [owner.address],
  personal_sign: (raw) => owner.signMessage({ message: { raw } }),
  wallet_getCapabilities: () => ({ [chainId]: { atomic: { status: 'supported' }, paymasterService: { supported: true } } }),

  async wallet_sendCalls({ calls, capabilities: { paymasterService } }) {
    const { fast } = await bundler.request({ method: 'pimlico_getUserOperationGasPrice' });
    const id = await bundler.sendUserOperation({
      calls: calls.map((call) => ({ ...call, value: BigInt(call.value) })),
      maxFeePerGas: BigInt(fast.maxFeePerGas),
      maxPriorityFeePerGas: BigInt(fast.maxPriorityFeePerGas),
      authorization: await node.getCode(owner) ? undefined : await node.signAuthorization(account.authorization),
      paymaster: paymasterService && erc4337.createPaymasterClient({ transport: viem.http(paymasterService.url) }),
    });
    return { id };
  },

  async wallet_getCallsStatus(id) {
    const mined = await bundler.request({ method: 'eth_getUserOperationReceipt', params: [id] });
    return mined ? { id, chainId, status: mined.success ? 200 : 500, receipts: [mined.receipt] } : { id, chainId, status: 100 };
  },
};

createServer(async (request, response) => {
  try {
    const { method, params } = await json(request);
    response.end(JSON.stringify({ result: await (METHODS[method]?.(...params) ?? node.request({ method, params })) }));
  } catch (error) {
    response.end(JSON.stringify({ error: { code: -32603, message: error.details ?? error.message } }));
  }
}).listen(Number(walletPort), HOST);
