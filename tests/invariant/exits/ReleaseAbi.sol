// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {vm} from "../Vm.sol";

/// @notice A function that changes state.
/// @param role The role that a deployment binds it to, if `isRestricted`.
/// @param inputs The hash of each parameter's `internalType`.
struct AbiFunction {
    bytes4 selector;
    bool isRestricted;
    uint64 role;
    bytes32[] inputs;
}

/// @notice Reads every contract's functions and their roles from a release's file, so that the search needs
///         no list of its own. A release file has one ABI entry on each line.
contract ReleaseAbi {
    string private constant FOLDER = "api/rackstream/chain/releases/";

    mapping(string name => AbiFunction[]) private _functions;
    string private _contract;
    string private _restricted;

    /// @param release Empty for the newest finished one.
    function load(string calldata release) external {
        string memory path = string.concat(FOLDER, release, ".json");
        if (bytes(release).length == 0) {
            string[] memory words = vm.split(vm.readFile(string.concat(FOLDER, "SHA256SUMS")), " ");
            path = string.concat(FOLDER, vm.trim(words[words.length - 1]));
        }
        while (this.readLine(path)) {}
        vm.closeFile(path);
    }

    function functionsOf(string calldata name) external view returns (AbiFunction[] memory) {
        return _functions[name];
    }

    /// @dev External, so that the memory is freed.
    function readLine(string calldata path) external returns (bool hasRead) {
        string memory line = vm.readLine(path);
        if (vm.contains(line, '"nonpayable","type":"function"')) {
            _add(vm.replace(line, '"function"},', '"function"}'));
        } else if (vm.contains(line, '"restricted":')) {
            _restricted = string.concat("{", vm.replace(line, "},", "}}"));
        } else if (vm.contains(line, '":{')) {
            _contract = vm.split(line, '"')[1];
        }
        return bytes(line).length != 0;
    }

    function _add(string memory entry) private {
        AbiFunction storage added = _functions[_contract].push();
        string memory name = vm.parseJsonString(entry, ".name");
        added.selector = bytes4(keccak256(bytes(string.concat(name, _types(entry, ".inputs")))));
        string memory role = string.concat(".restricted.", name);
        added.isRestricted = vm.keyExistsJson(_restricted, role);
        if (added.isRestricted) added.role = uint64(vm.parseJsonUint(_restricted, role));
        for (uint256 i = 0; vm.keyExistsJson(entry, _field(".inputs", i, "type")); ++i) {
            added.inputs
                .push(keccak256(bytes(vm.parseJsonString(entry, _field(".inputs", i, "internalType")))));
        }
    }

    /// @dev The parameters in `list`, as in a signature: "(address,(uint32,bytes32)[])".
    function _types(string memory entry, string memory list) private view returns (string memory types) {
        for (uint256 i = 0; vm.keyExistsJson(entry, _field(list, i, "type")); ++i) {
            string memory name = vm.parseJsonString(entry, _field(list, i, "type"));
            if (vm.contains(name, "tuple")) {
                name = vm.replace(name, "tuple", _types(entry, _field(list, i, "components")));
            }
            types = string.concat(types, i == 0 ? "" : ",", name);
        }
        return string.concat("(", types, ")");
    }

    function _field(string memory list, uint256 index, string memory name)
        private
        pure
        returns (string memory)
    {
        return string.concat(list, "[", vm.toString(index), "].", name);
    }
}
