// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Powers} from "../../../contracts/access/Powers.sol";
import {Attestation} from "../../../contracts/compliance/interfaces/IIdentityRegistry.sol";
import {ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {SystemFixture} from "../finance/SystemFixture.sol";

/// @notice The cluster costs $2,560,000. Alice and Bob paid $640,000 each. The test contract is the admin.
abstract contract FaultsFixture is SystemFixture {
    /// @dev A KYC provider that the admin appoints, and a wallet of the admin.
    uint256 internal constant OWN_PROVIDER = 0xAD;
    address internal constant PUPPET = address(0xFA15E);

    function _sign(uint256 key, bytes32 digest) internal pure returns (bytes memory) {
        (uint8 v, bytes32 r, bytes32 s) = vm.sign(key, digest);
        return abi.encodePacked(r, s, v);
    }

    /// @dev External, so that the memory is freed.
    function run(uint256 epochs, uint256 available) external {
        _run(epochs, available);
    }

    function admitAs(address wallet, address owner) external {
        _admitAs(wallet, owner);
    }

    function _adminAdmits(address wallet, address owner) internal {
        authority.grantRole(Powers.KYC_PROVIDER_ROLE, vm.addr(OWN_PROVIDER), 0);
        Attestation memory said = Attestation(
            wallet, bytes16(uint128(uint160(owner))), 276, 1, uint40(time), uint40(time + 3650 days)
        );
        identities.attest(
            said, vm.addr(OWN_PROVIDER), _sign(OWN_PROVIDER, identities.attestationDigest(said))
        );
    }

    /// @dev The admin must be the issuer of `id`. It uses no other party's key.
    function _adminRecovers(ClusterId id, address lost, address to) internal {
        authority.grantRole(Powers.over(Powers.TRUSTEE, id), address(this), 0);
        authority.grantRole(Powers.over(Powers.TRANSFER_AGENT, id), address(this), 0);
        if (!identities.canReceive(to)) _adminAdmits(to, lost);
        enforcement.freeze(id, lost, ALL, "x");
        uint256 order = enforcement.proposeRecovery(id, lost, to, "x");
        enforcement.confirmOrder(order);
        _warp(time + 14 days);
        vm.prank(to);
        enforcement.executeOrder(order);
    }

    function _uphold(uint32 epoch) internal {
        (ClusterFigures figures,,) = oracle.postedFigures(cluster, epoch);
        disputes.rule(cluster, epoch, figures, false);
        oracle.finalize(cluster, 10_000);
    }

    function _next(uint256 energyWh, uint256 available)
        internal
        view
        returns (ReportHeader memory header, ClusterFigures[] memory figures)
    {
        uint32 epoch = oracle.nextEpoch(cluster);
        header = ReportHeader(oracle.reporterSetId(), epoch, 0, keccak256(abi.encode(cluster, epoch)));
        figures = new ClusterFigures[](1);
        figures[0] = ClusterFigures.wrap(
            uint256(ClusterId.unwrap(cluster)) << 160 | energyWh << 128 | uint256(GPUS) * 3600 << 96
                | available * 3600 << 64
        );
    }
}
