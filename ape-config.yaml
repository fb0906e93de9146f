name: rackstream

contracts_folder: contracts

solidity:
  version: 0.8.37
  evm_version: cancun
  optimize: true
  optimization_runs: 1000
  via_ir: false
  import_remapping:
    - "@openzeppelin/contracts=node_modules/@openzeppelin/contracts"

compile:
  exclude:
    - "**/node_modules/**"
    - "*.t.sol"

ethereum:
  default_network: local
  local:
    default_provider: foundry

foundry:
  host: auto
  evm_version: cancun

test:
  number_of_accounts: 20

console:
  plugins: [rackstream.console.investor_verbs]  # its greeting

# For `--network ethereum:local:http://127.0.0.1:8545`: an anvil that was started before.
node:
  ethereum:
    local:
      chain_id: 31337
