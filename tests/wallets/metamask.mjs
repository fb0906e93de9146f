/* MetaMask's own EIP-5792 middleware, with doubles for the controllers behind it.

   Usage: node metamask.mjs NODE_URL WALLET_PORT
   The wallet starts on Ethereum and knows no other network. Its user presses "Speed up" on every batch. */
import { createRequire } from 'node:module';
import * as viem from 'viem';
import { chainId, create, node, owner, serve } from './common.mjs';

// The package's ES modules need a bundler.
const middleware = createRequire(import.meta.url)('@metamask/eip-5792-middleware');

const abi = viem.parseAbi(['function executeBatch((address to, uint256 value, bytes data)[])']);
const upgradeContractAddress = await create('Simple7702Account', viem.zeroHash);
const transactions = [];
let selectedChain = '0x1';

const states = {
  'AccountsController:getState': {
    internalAccounts: { accounts: { only: { address: owner.address, metadata: { keyring: { type: 'HD Key Tree' } } } } },
  },
  'NetworkController:getNetworkClientById': { configuration: { chainId } },
  'PreferencesController:getState': { useTransactionSimulations: true },
  'TransactionController:getState': { transactions },
};
const messenger = { call: (action) => states[action] };

/** Sends a batch, and replaces it with a dearer copy. The test mines the block. */
async function addTransactionBatch(batch) {
  const batchId = viem.toHex(transactions.length, { size: 16 });
  const calls = batch.transactions.map(({ params }) => ({ ...params, value: BigInt(params.value) }));
  const request = await node.prepareTransactionRequest({
    account: owner,
    to: owner.address,
    data: viem.encodeFunctionData({ abi, args: [calls] }),
    authorizationList: [await node.signAuthorization({ account: owner, address: upgradeContractAddress, executor: 'self' })],
  });
  await node.setAutomine(false);
  const first = await node.sendTransaction(request);
  const second = await node.sendTransaction({
    ...request,
    maxFeePerGas: request.maxFeePerGas * 5n / 4n + 1n,
    maxPriorityFeePerGas: request.maxPriorityFeePerGas * 5n / 4n + 1n,
  });
  transactions.push({ batchId, chainId, hash: first, status: 'dropped' }, { batchId, chainId, hash: second, status: 'submitted' });
  return { batchId };
}

const controllers = {
  addTransactionBatch,
  getDismissSmartAccountSuggestionEnabled: () => false,
  getIsSmartTransaction: () => true,
  getSendBundleSupportedChains: () => ({ [chainId]: true }),
  isAtomicBatchSupported: () => [{ chainId, isSupported: false, upgradeContractAddress }],
  isAuxiliaryFundsSupported: () => false,
  isRelaySupported: () => false,
  validateSecurity() {},
};

const hooks = {
  getAccounts: () => [owner.address],
  getCallsStatus: middleware.getCallsStatus.bind(null, messenger),
  getCapabilities: middleware.getCapabilities.bind(null, controllers, messenger),
  processSendCalls: middleware.processSendCalls.bind(null, controllers, messenger),
};

const answeredBy = (handler) => async (...params) => {
  const response = {};
  await handler({ params }, response, hooks);
  return response.result;
};

serve({
  eth_chainId: () => selectedChain,
  wallet_switchEthereumChain() { throw Object.assign(new Error('Unrecognized chain ID'), { code: 4902 }); },
  wallet_addEthereumChain(network) { selectedChain = network.chainId; },
  wallet_getCallsStatus: answeredBy(middleware.walletGetCallsStatus),
  wallet_getCapabilities: answeredBy(middleware.walletGetCapabilities),
  wallet_sendCalls: answeredBy(middleware.walletSendCalls),
});
