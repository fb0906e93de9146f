// A native-looking `solc` over npm's compiler, which is the same compiler built for JavaScript:
// its own command line prints a stray line before the JSON and has no import paths.
'use strict';
const fs = require('node:fs');
const path = require('node:path');
const { NAMES, compileCombined } = require('./combined_json');

// The compiler looks up a function in its WebAssembly table for every call that may throw.
// The lookup is slow, so its results are kept. The process has only this one table.
const { get, set } = WebAssembly.Table.prototype;
// Filled, because a sparse array would be a slow dictionary.
const entries = new Array(2 ** 17).fill();
WebAssembly.Table.prototype.get = function (index) {
  return (entries[index] ??= get.call(this, index));
};
WebAssembly.Table.prototype.set = function (index, entry) {
  set.call(this, index, entry);
  entries[index] = entry;
};

const solc = require('solc');
const args = process.argv.slice(2);

function values(option) {
  return args.flatMap((arg, i) => {
    if (arg === option) return [args[i + 1]];
    return arg.startsWith(option + '=') ? [arg.slice(option.length + 1)] : [];
  });
}

function main() {
  if (args.includes('--version')) {
    console.log('solc, the solidity compiler commandline interface');
    console.log('Version: ' + solc.version());
    return 0;
  }
  // py-solc-x reads the possible outputs from this text.
  const offered = `  --version\n  --standard-json\n  --combined-json ${NAMES.join(',')}`;
  if (args.includes('--help')) {
    console.log(offered);
    return 0;
  }
  const isCombined = values('--combined-json').length > 0;
  if (!isCombined && !args.includes('--standard-json')) {
    console.error(`solc: not offered: ${args.join(' ')}. It has:\n${offered}`);
    return 1;
  }
  const roots = [...values('--base-path'), ...values('--include-path')];
  if (roots.length === 0) roots.push('.');
  // ape compiles a copy of the project that holds the contracts and not node_modules.
  roots.push(path.resolve(require.resolve('solc'), '..', '..', '..'));
  const readImport = (name) => {
    const found = roots.map((root) => path.resolve(root, name)).find((file) => fs.existsSync(file));
    return found ? { contents: fs.readFileSync(found, 'utf8') } : { error: 'not found: ' + name };
  };
  const compile = (input) => solc.compile(input, { import: readImport });
  try {
    const output = isCombined ? compileCombined(args, compile) : compile(fs.readFileSync(0, 'utf8'));
    process.stdout.write(output + '\n');
    return 0;
  } catch (error) {
    console.error(error.message);
    return 1;
  }
}

if (require.main === module) process.exitCode = main();
module.exports = solc;
