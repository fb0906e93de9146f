// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {ReentrancyGuardTransient} from "@openzeppelin/contracts/utils/ReentrancyGuardTransient.sol";
import {Facility} from "../../../contracts/finance/Facility.sol";
import {ILendingVault, LendingSystem} from "../../../contracts/finance/ILendingVault.sol";
import {Vice} from "../../../contracts/mocks/HostileUsd.sol";
import {IERC7943Fungible} from "../../../contracts/share/interfaces/IERC7943Fungible.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {vm} from "../Vm.sol";
import {LoanFixture} from "./LoanFixture.sol";

/// @notice Mistakes in deploying a facility, its guards, and loans at their limits.
contract LoanGuardsTest is LoanFixture {
    function setUp() external {
        _build();
    }

    function test_constructor__limits_out_of_range__are_refused() external {
        bytes4 outOfRange = ILendingVault.Facility_TermOutOfRange.selector;
        vm.expectRevert(abi.encodeWithSelector(outOfRange, "principalLimitUsd6", 1e17 + 1, 1e6, 1e17));
        this.deploy(address(vehicle), CLUSTER, 1e17 + 1, 10_001);
        vm.expectRevert(abi.encodeWithSelector(outOfRange, "rateLimitBps", 10_001, 0, 10_000));
        this.deploy(address(vehicle), CLUSTER, 1e6, 10_001);
    }

    function test_constructor__without_vehicle_share_or_six_decimals__is_refused() external {
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_ZeroAddress.selector));
        this.deploy(address(0), CLUSTER, 1e6, 0);
        ClusterId bare = registry.registerCluster(address(this), 1e6, _spec());
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_NoShare.selector, bare));
        this.deploy(address(vehicle), bare, 1e6, 0);
        usd.setVice(Vice.OtherDecimals);
        vm.expectRevert(
            abi.encodeWithSelector(ILendingVault.Facility_UnsupportedStablecoin.selector, usd, 18, 6)
        );
        this.deploy(address(vehicle), CLUSTER, 1e6, 0);
    }

    function test_loan__largest_principal_and_rate__is_repaid_to_the_unit() external {
        vehicle.setHardware(64, 64, uint40(time), 1e18, 0);
        _openLinear(senior, 1e17, 10_000, 1);
        _lend(senior, ALICE, 1e17);
        _warp(time + 3650 days);
        _serve(senior, 5e17);
        require(_repay(senior, BOB, 5.1e17) == 5.1e17 && senior.loan().principalUsd6 == 0.9e17);
        require(_repay(senior, BOB, 1e18) == 0.9e17 && senior.debtUsd6() == 0);
        require(senior.claim(ALICE) == 11e17);
        require(senior.claimedUsd6(ALICE) == 11e17 && senior.loan().claimedUsd6 == 11e17);
        vm.expectRevert(abi.encodeWithSelector(ILendingVault.Facility_NothingToClaim.selector, ALICE));
        senior.claim(ALICE);
    }

    /// @dev 3 × 2⁷² mod 10¹⁷ needs 57 bits.
    function test_repay__largest_principal__carries_the_whole_remainder() external {
        vehicle.setHardware(64, 64, uint40(time), 1e18, 0);
        _openLinear(senior, 1e17, 0, 1);
        _lend(senior, ALICE, 1e17);
        _repay(senior, BOB, 3);
        require(senior.loan().remainder == 3 * SCALE % 1e17 && senior.claimableUsd6(ALICE) == 2);
    }

    function test_loan__lent_after_2106__keeps_its_times_beyond_32_bits() external {
        _warp(2 ** 32);
        _openLinear(senior, PRINCIPAL, 1200, 36);
        // No GPU keeps its value that long.
        vm.mockCall(address(vehicle), abi.encodePacked(vehicle.lendable.selector), abi.encode(PRINCIPAL, 0));
        _lend(senior, ALICE, PRINCIPAL);
        require(senior.loan().startsAt == time && senior.debtUsd6() == PRINCIPAL);
    }

    function test_default__interest_unpaid_for_exactly_the_grace__starts_a_second_later() external {
        _openLinear(senior, PRINCIPAL, 1200, 36);
        _lend(senior, ALICE, PRINCIPAL);
        _warp(time + 60 days);
        require(!senior.isInDefault(), "in default by rounding");
        _warp(time + 1);
        require(senior.isInDefault(), "not in default after the grace");
    }

    function test_transfer__from_a_blocked_wallet__is_refused() external {
        _openLinear(senior, PRINCIPAL, 0, 36);
        _lend(senior, ALICE, PRINCIPAL);
        identities.block_(ALICE);
        vm.expectRevert(abi.encodeWithSelector(IERC7943Fungible.ERC7943CannotSend.selector, ALICE));
        vm.prank(ALICE);
        senior.transfer(BOB, 1);
    }

    function test_deposit__stablecoin_calls_back__the_guard_stops_every_payment() external {
        _openLinear(senior, PRINCIPAL, 0, 36);
        _fund(ALICE, address(senior), PRINCIPAL);
        usd.callBack(address(senior), abi.encodeCall(senior.mint, (1e6, BOB)));
        usd.callBack(address(senior), abi.encodeCall(senior.deposit, (1e6, BOB)));
        usd.callBack(address(senior), abi.encodeCall(senior.repay, (1)));
        usd.callBack(address(senior), abi.encodeCall(senior.book, ()));
        usd.callBack(address(senior), abi.encodeCall(senior.claim, (ALICE)));
        vm.prank(ALICE);
        senior.deposit(PRINCIPAL / 2, ALICE);
        for (uint256 i = 0; i < 5; ++i) {
            bytes4 refusal = bytes4(usd.answers()[i].result);
            require(refusal == ReentrancyGuardTransient.ReentrancyGuardReentrantCall.selector, "not guarded");
        }
    }

    function deploy(address vehicle_, ClusterId clusterId, uint256 principalUsd6, uint256 rateBps) external {
        LendingSystem memory system =
            LendingSystem(authority, registry, senior.IDENTITIES(), senior.ORACLE(), waterfall, usd);
        new Facility("Loan", "LOAN", vehicle_, clusterId, principalUsd6, rateBps, 10_000, system);
    }
}
