// Translates `solc --combined-json`, which py-solc-x uses for `compile_source` and `compile_files`,
// to and from the compiler's standard JSON.
'use strict';
const fs = require('node:fs');
const { parseArgs } = require('node:util');

const OUTPUTS = {
  abi: 'abi',
  bin: 'evm.bytecode.object',
  'bin-runtime': 'evm.deployedBytecode.object',
  devdoc: 'devdoc',
  hashes: 'evm.methodIdentifiers',
  metadata: 'metadata',
  opcodes: 'evm.bytecode.opcodes',
  srcmap: 'evm.bytecode.sourceMap',
  'srcmap-runtime': 'evm.deployedBytecode.sourceMap',
  'storage-layout': 'storageLayout',
  userdoc: 'userdoc',
};
const NAMES = ['ast', ...Object.keys(OUTPUTS)];

const OPTIONS = {
  'combined-json': { type: 'string' },
  'allow-paths': { type: 'string' },
  'base-path': { type: 'string' },
  'include-path': { type: 'string', multiple: true },
  'evm-version': { type: 'string' },
  optimize: { type: 'boolean', default: false },
  'optimize-runs': { type: 'string', default: '200' },
  'via-ir': { type: 'boolean', default: false },
};

function standardInput(options, positionals, wanted) {
  const sources = {};
  for (const file of positionals.filter((word) => !word.includes('='))) {
    const isStdin = file === '-';
    sources[isStdin ? '<stdin>' : file] = { content: fs.readFileSync(isStdin ? 0 : file, 'utf8') };
  }
  const selection = {
    '': wanted.filter((name) => name === 'ast'),
    '*': wanted.filter((name) => name in OUTPUTS).map((name) => OUTPUTS[name]),
  };
  const settings = {
    evmVersion: options['evm-version'],
    optimizer: { enabled: options.optimize, runs: Number(options['optimize-runs']) },
    viaIR: options['via-ir'],
    remappings: positionals.filter((word) => word.includes('=')),
    outputSelection: { '*': selection },
  };
  return { language: 'Solidity', sources, settings };
}

function combined(output, wanted) {
  const contracts = {};
  const sources = {};
  for (const [file, source] of Object.entries(output.sources)) {
    sources[file] = { id: source.id, AST: source.ast };
    for (const [name, contract] of Object.entries(output.contracts?.[file] ?? {})) {
      const entry = (contracts[`${file}:${name}`] = {});
      for (const part of wanted.filter((part) => part in OUTPUTS)) {
        entry[part] = OUTPUTS[part].split('.').reduce((value, key) => value[key], contract);
      }
    }
  }
  return { contracts, sources };
}

// `compile` maps standard JSON input to its output, both as text. Throws what the user must mend.
function compileCombined(args, compile) {
  const { values, positionals } = parseArgs({ args, options: OPTIONS, allowPositionals: true });
  const wanted = values['combined-json'].split(',');
  const unknown = wanted.find((name) => !NAMES.includes(name));
  if (unknown) throw new Error(`Invalid option to --combined-json: ${unknown}`);
  const output = JSON.parse(compile(JSON.stringify(standardInput(values, positionals, wanted))));
  const errors = (output.errors ?? []).filter((error) => error.severity === 'error');
  if (errors.length) throw new Error(errors.map((error) => error.formattedMessage).join(''));
  return JSON.stringify(combined(output, wanted));
}

module.exports = { NAMES, compileCombined };
