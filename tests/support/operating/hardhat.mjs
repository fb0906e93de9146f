// Hardhat with the id of Base Sepolia: `node hardhat.mjs PORT FOLDER CHAIN_TYPE`.
// It is used as a library. Telemetry and the check for updates belong to its command line.
import { createHardhatRuntimeEnvironment } from "hardhat/hre";

const [port, folder, chainType] = process.argv.slice(2);
const chain = {
  type: "edr-simulated",
  chainType,
  chainId: 84532,
  accounts: [],
  mining: { auto: false, interval: 2000 },
  allowBlocksWithSameTimestamp: true,
  blockGasLimit: 60_000_000,
  transactionGasCap: 16_777_216,
  throwOnTransactionFailures: false,
};
const paths = { cache: folder, artifacts: folder };
const hre = await createHardhatRuntimeEnvironment({ networks: { chain }, paths }, {}, import.meta.dirname);
const server = await hre.network.createServer("chain", "127.0.0.1", Number(port));
await server.listen();
