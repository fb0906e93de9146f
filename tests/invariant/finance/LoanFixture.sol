// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IERC20Metadata} from "@openzeppelin/contracts/token/ERC20/extensions/IERC20Metadata.sol";
import {Authority} from "../../../contracts/access/Authority.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {IHoldingRules} from "../../../contracts/compliance/interfaces/IHoldingRules.sol";
import {Facility} from "../../../contracts/finance/Facility.sol";
import {IFacility, LoanTerms} from "../../../contracts/finance/IFacility.sol";
import {LendingLimit, LendingSystem} from "../../../contracts/finance/ILendingVault.sol";
import {HostileUsd} from "../../../contracts/mocks/HostileUsd.sol";
import {IDebt, TestVehicle} from "../../../contracts/mocks/TestVehicle.sol";
import {IMetricsOracle} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {ClusterRegistry} from "../../../contracts/registry/ClusterRegistry.sol";
import {ClusterSpec} from "../../../contracts/registry/interfaces/IClusterRegistry.sol";
import {IncomeKind} from "../../../contracts/revenue/interfaces/IRevenueSink.sol";
import {Waterfall} from "../../../contracts/revenue/Waterfall.sol";
import {ClusterShare} from "../../../contracts/share/ClusterShare.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {MeterReading} from "../../../contracts/types/MeterReading.sol";
import {OpenDoor, deployShare} from "../share/ShareFixture.sol";
import {vm} from "../Vm.sol";

/// @notice An oracle to which every epoch is resolved at its end, without energy.
contract PunctualOracle {
    ClusterRegistry private immutable REGISTRY;
    bool public stale;

    constructor(ClusterRegistry registry) {
        REGISTRY = registry;
    }

    function setStale(bool stale_) external {
        stale = stale_;
    }

    function isStale(ClusterId) external view returns (bool) {
        return stale;
    }

    function resolvedEpoch(ClusterId clusterId) external view returns (uint32 resolved) {
        (uint32 first, uint32 last) = REGISTRY.epochRange(clusterId);
        resolved = uint32(block.timestamp / 1 hours - 1);
        if (resolved < first - 1) resolved = first - 1;
        if (last != 0 && resolved > last) resolved = last;
    }

    function reading(ClusterId) external pure returns (MeterReading memory) {}

    function readingBefore(ClusterId, uint32) external pure returns (MeterReading memory) {}
}

/// @notice A live cluster of 64 GPUs for $2,560,000 that costs nothing to run, with two facilities. Half of the price came
///         from shares. Registry, Waterfall and share are real. Whoever inherits is issuer, trustee, enforcement and customer.
abstract contract LoanFixture {
    ClusterId internal constant CLUSTER = ClusterId.wrap(1);
    uint256 internal constant START = 1_800_000_000;
    uint256 internal constant PRICE = 2_560_000e6;
    uint64 internal constant PRINCIPAL = 1_280_000e6;
    uint256 internal constant SCALE = 2 ** 72;
    uint256 internal constant PERIOD = 30 days;
    uint256 internal constant YEAR_BPS = 10_000 * 365 days;
    uint256 internal constant FROZEN_WHOLE = type(uint64).max;
    address internal constant HOLDER = address(0xF1);
    address internal constant SUPPLIER = address(0x50);
    address internal constant AGENT = address(0xA6);
    address internal constant ALICE = address(0xA11CE);
    address internal constant BOB = address(0xB0B);

    HostileUsd internal usd;
    Authority internal authority;
    ClusterRegistry internal registry;
    PunctualOracle internal oracle;
    OpenDoor internal identities;
    Waterfall internal waterfall;
    ClusterShare internal share;
    TestVehicle internal vehicle;
    Facility internal senior;
    Facility internal junior;
    uint256 internal time;

    function _build() internal {
        _warp(START);
        usd = new HostileUsd(6);
        authority = new Authority(address(this));
        registry = new ClusterRegistry(authority);
        authority.grantRole(Powers.CLUSTER_REGISTRY_ROLE, address(registry), 0);
        authority.grantRole(Powers.REGISTRAR_ROLE, address(this), 0);
        authority.grantRole(Powers.over(Powers.TRUSTEE, CLUSTER), address(this), 0);
        registry.registerCluster(address(this), 1e15, _spec());
        oracle = new PunctualOracle(registry);
        identities = new OpenDoor();
        waterfall =
            new Waterfall(authority, registry, IMetricsOracle(address(oracle)), IERC20Metadata(address(usd)));
        share = deployShare(
            authority,
            registry,
            IHoldingRules(address(identities)),
            address(waterfall),
            IERC20Metadata(address(usd)),
            address(this)
        );
        registry.registerShare(CLUSTER, address(share));
        vehicle = new TestVehicle(CLUSTER);
        (senior, junior) = (_newFacility(), _newFacility());
        waterfall.appendTranche(CLUSTER, address(senior));
        waterfall.appendTranche(CLUSTER, address(junior));
        registry.openFunding(CLUSTER);
        address[] memory holders = new address[](1);
        uint256[] memory amounts = new uint256[](1);
        (holders[0], amounts[0]) = (HOLDER, 12_800e6);
        share.issue(holders, amounts);
        registry.goLive(CLUSTER);
        usd.approve(address(waterfall), type(uint256).max);
        _pass();
    }

    function _newFacility() internal returns (Facility facility) {
        LendingSystem memory system = LendingSystem({
            authority: authority,
            registry: registry,
            identities: IHoldingRules(address(identities)),
            oracle: IMetricsOracle(address(oracle)),
            waterfall: waterfall,
            stablecoin: IERC20Metadata(address(usd))
        });
        bytes memory arguments = abi.encode("Loan", "LOAN", vehicle, CLUSTER, 1e17, 10_000, 20_000, system);
        facility = Facility(vm.deployCode("Facility.sol:Facility", arguments));
        vehicle.addFacility(IDebt(address(facility)));
    }

    function _spec() internal pure returns (ClusterSpec memory spec) {
        (spec.gpuModel, spec.region) = ("H100-SXM5-80GB", "eu-north-1");
        (spec.gpuCount, spec.gpuMaxPowerWatts, spec.pueBps) = (64, 700, 10_000);
        (spec.depreciationLifeSeconds, spec.pricePaidUsd6) = (5 * 365 days, uint64(PRICE));
    }

    function _warp(uint256 to) internal {
        time = to;
        vm.warp(to);
    }

    /// @dev All GPUs are accepted now.
    function _pass() internal {
        vehicle.setHardware(64, 64, uint40(time), uint64(PRICE), PRICE / 2);
    }

    function _terms(uint64 principalUsd6, uint16 rateBps) internal view returns (LoanTerms memory) {
        return LoanTerms(principalUsd6, rateBps, uint40(time + 60 days), 60 days, SUPPLIER, AGENT);
    }

    function _open(Facility facility, LoanTerms memory terms, uint16[] memory table) internal {
        vehicle.act(address(facility), abi.encodeCall(IFacility.open, (terms, table)));
    }

    /// @dev Repaid in `periods` equal parts.
    function _linear(uint256 periods) internal pure returns (uint16[] memory table) {
        table = new uint16[](periods);
        for (uint256 i = 0; i < periods; ++i) {
            table[i] = uint16(10_000 * (periods - 1 - i) / periods);
        }
    }

    function _openLinear(Facility facility, uint64 principalUsd6, uint16 rateBps, uint256 periods) internal {
        _open(facility, _terms(principalUsd6, rateBps), _linear(periods));
    }

    function _lend(Facility facility, address lender, uint256 amountUsd6) internal returns (uint256 shares) {
        _fund(lender, address(facility), amountUsd6);
        vm.prank(lender);
        return facility.deposit(amountUsd6, lender);
    }

    function _fund(address payer, address spender, uint256 amountUsd6) internal {
        usd.mint(payer, amountUsd6);
        vm.prank(payer);
        usd.approve(spender, amountUsd6);
    }

    function _repay(Facility facility, address payer, uint256 amountUsd6) internal returns (uint256) {
        _fund(payer, address(facility), amountUsd6);
        vm.prank(payer);
        return facility.repay(amountUsd6);
    }

    /// @dev Income, distributed.
    function _earn(uint256 amountUsd6) internal {
        usd.mint(address(this), amountUsd6);
        waterfall.receiveIncome(CLUSTER, amountUsd6, IncomeKind.Inference, bytes32(0));
        waterfall.distribute(CLUSTER);
    }

    function _serve(Facility facility, uint256 amountUsd6) internal {
        _earn(amountUsd6);
        facility.book();
    }

    function _retire() internal {
        registry.retire(CLUSTER);
    }

    function _bound(uint256 value, uint256 low, uint256 high) internal pure returns (uint256) {
        return low + value % (high - low + 1);
    }

    function _limit(Facility facility) internal view returns (uint256 amountUsd6, LendingLimit limit) {
        return facility.lendable();
    }
}
