/* A smart wallet with all that it needs: EntryPoint 0.8, the bundler Alto and an ERC-7677 paymaster.

   Usage: node wallet.mjs NODE_URL WALLET_PORT BUNDLER_PORT PAYMASTER_PORT
   The wallet is a new key whose account delegates by EIP-7702. */
import { spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { paymaster } from '@pimlico/mock-paymaster';
import * as viem from 'viem';
import * as erc4337 from 'viem/account-abstraction';
import { HOST, chainId, create, node, nodeUrl, owner, richKey, serve } from './common.mjs';

const [bundlerPort, paymasterPort] = process.argv.slice(4);
const bundlerUrl = `http://${HOST}:${bundlerPort}`;
/** Gives the EntryPoint its canonical address, which account and paymaster have built in. */
const CANONICAL_SALT = '0x0a59dbff790c23c976a548690c27297883cc66b4c67024f9117b0238995e35e9';
const RETURNS_MAX_UINT = '0x5f195f5260205ff3';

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

const account = await erc4337.toSimple7702SmartAccount({ client: node, owner, implementation: await create('Simple7702Account', viem.zeroHash) });
// This paymaster does not know the factory "0x7702".
account.getFactoryArgs = async () => ({});
const bundler = erc4337.createBundlerClient({ account, client: node, transport: viem.http(bundlerUrl, { timeout: 60_000 }) });

serve({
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
});
