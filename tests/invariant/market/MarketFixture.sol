// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Authority} from "../../../contracts/access/Authority.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {IdentityRegistry} from "../../../contracts/compliance/IdentityRegistry.sol";
import {HoldingLimits} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {Attestation} from "../../../contracts/compliance/interfaces/IIdentityRegistry.sol";
import {LeaseOffer, Statement} from "../../../contracts/market/interfaces/ILeases.sol";
import {IOfferBook} from "../../../contracts/market/interfaces/IOfferBook.sol";
import {ShareOffer} from "../../../contracts/market/interfaces/IShareMarket.sol";
import {Leases} from "../../../contracts/market/Leases.sol";
import {ShareMarket} from "../../../contracts/market/ShareMarket.sol";
import {HostileUsd} from "../../../contracts/mocks/HostileUsd.sol";
import {MetricsOracle} from "../../../contracts/oracle/MetricsOracle.sol";
import {ClusterRegistry} from "../../../contracts/registry/ClusterRegistry.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {CapitalProceeds} from "../../../contracts/revenue/CapitalProceeds.sol";
import {Waterfall} from "../../../contracts/revenue/Waterfall.sol";
import {ClusterShare} from "../../../contracts/share/ClusterShare.sol";
import {ShareExtension} from "../../../contracts/share/ShareExtension.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";

/// @notice The real core with four reporters (keys 1 to 4) and a stablecoin that misbehaves on request. Whoever inherits is
///         admin, registrar, guardian, issuer and Enforcement.
abstract contract MarketFixture {
    /// @dev The first epoch of the first cluster. Tests begin an hour before it.
    uint32 internal constant FIRST = 500_001;
    uint64 internal constant SHARE = 1e6;
    uint32 internal constant PRICE = 2_200_000;
    uint256 internal constant CASH = 1e18;

    /// @dev Ada and Ben hold 1,000 shares each. Cy is attested and holds none. Mira is not attested.
    address internal constant ADA = address(0xA0);
    address internal constant BEN = address(0xA1);
    address internal constant CY = address(0xA2);
    address internal constant MIRA = address(0xA3);
    address internal constant OPERATOR = address(0x0FE);
    uint256 private constant PROVIDER_KEY = 0xB0B;

    HostileUsd internal usd;
    Authority internal authority;
    IdentityRegistry internal identities;
    ClusterRegistry internal registry;
    MetricsOracle internal oracle;
    Waterfall internal waterfall;
    CapitalProceeds internal capital;
    ShareExtension private extension;
    ShareMarket internal market;
    Leases internal leases;

    ClusterId internal cluster;
    ClusterShare internal share;
    /// @dev By investor class, for clusters that are founded from now on.
    uint16[3] internal lockedUntilDay;
    uint256 internal time;
    uint32 internal salt;

    function _deploy() internal {
        _warpTo(FIRST - 1);
        usd = new HostileUsd(6);
        authority = new Authority(address(this));
        identities = new IdentityRegistry(authority);
        registry = new ClusterRegistry(authority);
        oracle = new MetricsOracle(authority, registry);
        waterfall = new Waterfall(authority, registry, oracle, usd);
        capital = new CapitalProceeds(registry, waterfall, usd);
        extension = new ShareExtension(
            authority, registry, identities, address(waterfall), usd, _enforcer(), address(this), capital
        );
        market = new ShareMarket(registry, usd);
        leases = new Leases(authority, registry, oracle, waterfall, usd);

        authority.grantRole(Powers.CLUSTER_REGISTRY_ROLE, address(registry), 0);
        authority.grantRole(Powers.KYC_PROVIDER_ROLE, vm.addr(PROVIDER_KEY), 0);
        _setReporters(1);
        for (uint256 i; i < 4; ++i) {
            address person = _person(i);
            if (person != MIRA) _attest(person, person, 1);
            usd.mint(person, CASH);
            vm.prank(person);
            usd.approve(address(market), type(uint256).max);
            vm.prank(person);
            usd.approve(address(leases), type(uint256).max);
        }
        _found(64);
    }

    function _enforcer() internal virtual returns (address) {
        return address(this);
    }

    /// @dev A Live cluster without costs. The least holding is 100 shares.
    function _found(uint32 gpus) internal {
        cluster = _register(gpus);
        authority.grantRole(Powers.over(Powers.OPERATOR, cluster), OPERATOR, 0);
        share = new ClusterShare("Share", "SHARE", cluster, extension);
        registry.registerShare(cluster, address(share));
        HoldingLimits memory limits;
        (limits.minHolding, limits.lockedUntilDay) = (100 * SHARE, lockedUntilDay);
        identities.scheduleLimits(address(share), limits);
        registry.openFunding(cluster);
        address[] memory holders = new address[](2);
        uint256[] memory amounts = new uint256[](2);
        (holders[0], holders[1], amounts[0], amounts[1]) = (ADA, BEN, 1000 * SHARE, 1000 * SHARE);
        share.issue(holders, amounts);
        registry.goLive(cluster);
        for (uint256 i; i < 4; ++i) {
            vm.prank(_person(i));
            share.approve(address(market), type(uint256).max);
        }
    }

    function _register(uint32 gpus) internal returns (ClusterId) {
        ClusterSpec memory spec;
        (spec.gpuModel, spec.region, spec.gpuCount) = ("H100", "eu-north-1", gpus);
        (spec.gpuMaxPowerWatts, spec.pueBps, spec.depreciationLifeSeconds) = (700, 13_000, 365 days);
        return registry.registerCluster(address(this), 2000 * SHARE, spec);
    }

    function _setReporters(uint256 firstKey) internal {
        address[] memory reporters = new address[](4);
        for (uint256 i; i < 4; ++i) {
            reporters[i] = vm.addr(firstKey + i);
        }
        oracle.setReporters(reporters);
    }

    /// @dev Attests `wallet` to the investor whose first wallet is `investor`.
    function _attest(address wallet, address investor, uint8 class) internal {
        Attestation memory attestation = Attestation({
            wallet: wallet,
            investorId: bytes16(uint128(uint160(investor))),
            country: 276,
            investorClass: class,
            issuedAt: uint40(time),
            expiresAt: uint40(time + 3650 days)
        });
        identities.attest(
            attestation, vm.addr(PROVIDER_KEY), _sign(PROVIDER_KEY, identities.attestationDigest(attestation))
        );
    }

    // ------------------------------------------------------------------ acting

    /// @dev Ada sells 400 shares at $30.40 until tomorrow.
    function _sale() internal returns (ShareOffer memory offer) {
        (offer.maker, offer.clusterId, offer.isSale) = (ADA, cluster, true);
        (offer.shares, offer.priceUsd6PerShare) = (400 * SHARE, 30_400_000);
        (offer.expiresAt, offer.salt) = (uint40(time + 1 days), ++salt);
    }

    /// @dev 64 GPUs at $2.20 for at least 24 of the next 2,000 hours. Ending early costs a tenth.
    function _capacity() internal returns (LeaseOffer memory offer) {
        (offer.maker, offer.clusterId, offer.gpus, offer.priceUsd6PerGpuHour) = (OPERATOR, cluster, 64, PRICE);
        (offer.fromEpoch, offer.untilEpoch, offer.minHours) = (_epoch() + 1, _epoch() + 2001, 24);
        (offer.endFeeBps, offer.expiresAt, offer.salt) = (1000, uint40(time + 1 days), ++salt);
    }

    function _post(ShareOffer memory offer) internal returns (ShareOffer memory) {
        vm.prank(offer.maker);
        market.post(offer);
        return offer;
    }

    function _post(LeaseOffer memory offer) internal returns (LeaseOffer memory) {
        vm.prank(offer.maker);
        leases.post(offer);
        return offer;
    }

    function _rent(LeaseOffer memory offer, uint32 gpus, uint32 from, uint32 until)
        internal
        returns (uint256)
    {
        vm.prank(MIRA);
        return leases.rent(offer, gpus, from, until);
    }

    function _end(address caller, uint256 leaseId) internal {
        vm.prank(caller);
        leases.end(leaseId);
    }

    function _transfer(address from, address to, uint256 leaseId) internal {
        vm.prank(from);
        leases.transferFrom(from, to, leaseId);
    }

    function _settle(uint256 leaseId, uint32 from, uint32 until, uint64 missing) internal {
        Statement memory statement = Statement(leaseId, from, until, missing);
        leases.settle(statement, _quorum(_digest(statement)));
    }

    /// @dev From the interface's description, without asking the contract.
    function _digest(Statement memory statement) internal view returns (bytes32) {
        bytes memory domain = abi.encode(
            keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)"),
            keccak256("Rackstream Leases"),
            keccak256("1"),
            block.chainid,
            leases
        );
        bytes32 typeHash = keccak256(
            "Statement(uint256 leaseId,uint32 fromEpoch,uint32 untilEpoch,uint64 missingGpuSeconds)"
        );
        return
            keccak256(bytes.concat(hex"1901", keccak256(domain), keccak256(abi.encode(typeHash, statement))));
    }

    function _quorum(bytes32 digest) internal pure returns (bytes memory) {
        return bytes.concat(_sign(1, digest), _sign(2, digest), _sign(3, digest));
    }

    function _sign(uint256 key, bytes32 digest) internal pure returns (bytes memory) {
        (uint8 v, bytes32 r, bytes32 s) = vm.sign(key, digest);
        return abi.encodePacked(r, s, v);
    }

    function _expectRange(string memory name, uint256 value, uint256 minimum, uint256 maximum) internal {
        _expect(IOfferBook.OfferBook_OutOfRange.selector, abi.encode(name, value, minimum, maximum));
    }

    function _expect(bytes4 selector, bytes memory arguments) internal {
        vm.expectRevert(bytes.concat(selector, arguments));
    }

    function _warp(uint256 to) internal {
        time = to;
        vm.warp(to);
    }

    function _warpTo(uint256 epoch) internal {
        _warp(epoch * 1 hours);
    }

    function _epoch() internal view returns (uint32) {
        return uint32(time / 1 hours);
    }

    function _person(uint256 seed) internal pure returns (address) {
        return address(uint160(ADA) + uint160(seed % 4));
    }

    function _spent(address person) internal view returns (uint256) {
        return CASH - usd.balanceOf(person);
    }
}
