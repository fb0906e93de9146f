// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Base64} from "@openzeppelin/contracts/utils/Base64.sol";
import {Strings} from "@openzeppelin/contracts/utils/Strings.sol";
import {Epochs} from "../libraries/Epochs.sol";
import {ClusterId} from "../types/ClusterId.sol";
import {Lease} from "./interfaces/ILeases.sol";

/// @notice A lease's terms as ERC-721 metadata in a data URI. It contains numbers only, so nothing needs escaping.
library LeaseMetadata {
    function uri(uint256 leaseId, Lease memory terms) internal pure returns (string memory) {
        string memory json = _append("", '{"name":"GPU lease ', leaseId);
        json = _append(
            json, '","attributes":[{"trait_type":"cluster","value":', ClusterId.unwrap(terms.clusterId)
        );
        json = _append(json, '},{"trait_type":"GPUs","value":', terms.gpus);
        json = _append(
            json,
            '},{"trait_type":"from","display_type":"date","value":',
            terms.fromEpoch * Epochs.EPOCH_SECONDS
        );
        json = _append(
            json,
            '},{"trait_type":"until","display_type":"date","value":',
            terms.untilEpoch * Epochs.EPOCH_SECONDS
        );
        return
            string.concat("data:application/json;base64,", Base64.encode(bytes(string.concat(json, "}]}"))));
    }

    function _append(string memory json, string memory text, uint256 number)
        private
        pure
        returns (string memory)
    {
        return string.concat(json, text, Strings.toString(number));
    }
}
