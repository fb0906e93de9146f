// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

// The known faults of contracts/README.md. Each test passes by showing a fault, or what avoids it.

import {P256} from "@openzeppelin/contracts/utils/cryptography/P256.sol";
import {Powers} from "../../../contracts/access/Powers.sol";
import {Attestation, IIdentityRegistry} from "../../../contracts/compliance/interfaces/IIdentityRegistry.sol";
import {IAuction} from "../../../contracts/finance/IAuction.sol";
import {ILendingVault} from "../../../contracts/finance/ILendingVault.sol";
import {Charter} from "../../../contracts/finance/IVehicle.sol";
import {IShareMarket, ShareOffer} from "../../../contracts/market/interfaces/IShareMarket.sol";
import {IDisputes} from "../../../contracts/oracle/interfaces/IDisputes.sol";
import {IMetricsOracle, ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {IReporterRegistry, SignedReport} from "../../../contracts/oracle/interfaces/IReporterRegistry.sol";
import {
    IInferencePayments,
    SessionAuthorization
} from "../../../contracts/payments/interfaces/IInferencePayments.sol";
import {IX402Settler} from "../../../contracts/payments/interfaces/IX402Settler.sol";
import {ICapitalProceeds} from "../../../contracts/revenue/interfaces/ICapitalProceeds.sol";
import {IClusterShare} from "../../../contracts/share/interfaces/IClusterShare.sol";
import {IEnforcement} from "../../../contracts/share/interfaces/IEnforcement.sol";
import {DelegationAuthorization, IHolderDesk} from "../../../contracts/share/interfaces/IHolderDesk.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {NO_MODEL} from "../../../contracts/types/ModelId.sol";
import {Work} from "../../../contracts/types/Work.sol";
import {vm} from "../Vm.sol";
import {SystemFixture} from "../finance/SystemFixture.sol";

interface PasskeyVm {
    function setEvmVersion(string calldata version) external;
    function signP256(uint256 key, bytes32 digest) external pure returns (bytes32 r, bytes32 s);
    function publicKeyP256(uint256 key) external pure returns (uint256 x, uint256 y);
}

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

contract FaultsOfPowers is FaultsFixture {
    function setUp() external {
        _buildWhole();
        _deliver();
    }

    function _blockForGood(address victim, uint160 first) private {
        for (uint160 i = 1; i <= 30; ++i) {
            _adminAdmits(address(first + i), victim);
        }
        _adminRecovers(_otherCluster(), victim, address(first));
    }

    function test_blockWallet__admin_fills_the_32_wallets_and_blocks_the_lender__honest_offices_cannot_repair_it()
        external
    {
        _borrow(senior, PRINCIPAL, LENDER);
        _blockForGood(LENDER, 0xF000);
        // From here on, every party is honest.
        authority.revokeRole(Powers.KYC_PROVIDER_ROLE, vm.addr(OWN_PROVIDER));
        identities.revokeInvestor(bytes16(uint128(uint160(LENDER))));
        _sellCluster();
        vm.expectPartialRevert(IIdentityRegistry.IdentityRegistry_TooManyWallets.selector);
        this.admitAs(HEIR, LENDER);
        _admit(HEIR);
        vm.expectPartialRevert(IEnforcement.Enforcement_AnotherInvestor.selector);
        vm.prank(AGENT);
        enforcement.proposeRecovery(cluster, LENDER, HEIR, "x");
        require(!_try(LENDER, address(senior), abi.encodeCall(senior.transfer, (HEIR, 1e6))));
        vm.prank(LENDER);
        share.setPayee(HEIR);
        vm.expectPartialRevert(ILendingVault.Facility_Frozen.selector);
        senior.claim(LENDER);
        require(senior.claimableUsd6(LENDER) > PRINCIPAL);
    }

    function test_blockWallet__the_lender_had_a_spare_wallet__honest_offices_repair_it() external {
        _borrow(senior, PRINCIPAL, LENDER);
        _admitAs(HEIR, LENDER);
        for (uint160 i = 1; i <= 29; ++i) {
            _adminAdmits(address(0xF000 + i), LENDER);
        }
        _adminRecovers(_otherCluster(), LENDER, PUPPET);
        _sellCluster();
        _recover(cluster, LENDER);
        require(senior.claim(LENDER) > PRINCIPAL && usd.balanceOf(HEIR) > PRINCIPAL);
    }

    function test_blockWallet__admin_blocks_the_spare_wallet_too__the_recovery_to_it_fails() external {
        _admitAs(HEIR, LENDER);
        _adminRecovers(_otherCluster(), LENDER, PUPPET);
        _adminRecovers(_otherCluster(), HEIR, PUPPET);
        vm.prank(AGENT);
        enforcement.freeze(cluster, LENDER, ALL, "x");
        vm.prank(AGENT);
        uint256 order = enforcement.proposeRecovery(cluster, LENDER, HEIR, "x");
        vm.prank(TRUSTEE);
        enforcement.confirmOrder(order);
        _warp(time + 14 days);
        require(!_try(HEIR, address(enforcement), abi.encodeCall(enforcement.executeOrder, (order))));
    }

    function test_blockWallet__admin_alone_blocks_a_holder_and_the_supplier__no_income_proceeds_or_escrow()
        external
    {
        _blockForGood(ALICE, 0xF000);
        enforcement.freezeBlocked(cluster, ALICE);
        _adminAdmits(SUPPLIER, SUPPLIER);
        _blockForGood(SUPPLIER, 0xE000);
        _earn(200_000e6);
        waterfall.distribute(cluster);
        _sellCluster();
        require(
            share.claimableUsd6(ALICE) != 0 && !_try(ALICE, address(share), abi.encodeCall(share.claim, ()))
        );
        vm.expectPartialRevert(ICapitalProceeds.CapitalProceeds_Frozen.selector);
        capital.claimCapital(cluster, ALICE);
        require(!_try(SUPPLIER, address(offering), abi.encodeCall(offering.release, (cluster))));
        require(capital.claimableCapitalUsd6(cluster, ALICE) != 0);
        require(offering.releasableUsd6(cluster) != 0);
    }

    function test_blockWallet__foreign_offices_and_a_kyc_provider__block_a_lender_who_signed_nothing()
        external
    {
        _borrow(senior, PRINCIPAL, LENDER);
        // HEIR is the offices' wallet here.
        _recoverElsewhere(LENDER);
        _warp(time + 61 days);
        require(senior.isInDefault() && !senior.mayEnforce(LENDER, 0));
    }

    /// @dev A live cluster without an offering. LESSEE was never admitted, and prepays a year.
    function _adminTurnsOnLessee() private {
        cluster = registry.registerCluster(SPONSOR, uint64(12_800 * SHARE), _spec());
        address plain = _new("ClusterShare", abi.encode("Plain", "PLAIN", cluster, extension));
        registry.registerShare(cluster, plain);
        registry.openFunding(cluster);
        (address[] memory holders, uint256[] memory amounts) = (new address[](1), new uint256[](1));
        (holders[0], amounts[0]) = (ALICE, 12_800 * SHARE);
        vm.prank(SPONSOR);
        IClusterShare(plain).issue(holders, amounts);
        vm.prank(SPONSOR);
        registry.goLive(cluster);
        vm.prank(SPONSOR);
        authority.grantRole(Powers.over(Powers.OPERATOR, cluster), OPERATOR, 0);
        require(_rent(LESSEE, 8760));

        registry.replaceIssuer(cluster, SPONSOR, address(this));
        _adminAdmits(LESSEE, LESSEE);
        _adminRecovers(cluster, LESSEE, PUPPET);
    }

    function test_recoverLease__admin_alone_recovers_a_lessee_of_a_plain_cluster__takes_the_prepaid_rent()
        external
    {
        _adminTurnsOnLessee();
        vm.prank(PUPPET);
        leases.end(1);
        require(usd.balanceOf(PUPPET) > 1_180_000e6 && usd.balanceOf(LESSEE) == 0);
    }

    function test_recoverLease__offices_and_kyc_recover_a_lessee_of_an_offered_cluster__take_key_and_rent()
        external
    {
        require(_rent(LESSEE, 8760));
        _recover(cluster, _admit(LESSEE));
        vm.prank(HEIR);
        leases.setKey(1, "the offices' ssh key");
        vm.prank(HEIR);
        leases.end(1);
        require(usd.balanceOf(HEIR) > 1_180_000e6);
    }

    function test_recoverLease__the_lessee_moves_its_lease_in_the_14_days__keeps_it() external {
        require(_rent(LESSEE, 8760));
        _admit(LESSEE);
        vm.prank(AGENT);
        enforcement.freeze(cluster, LESSEE, ALL, "x");
        vm.prank(LESSEE);
        leases.transferFrom(LESSEE, STRANGER, 1);
        _recoverFrozen(cluster, LESSEE);
        require(!_try(HEIR, address(leases), abi.encodeCall(leases.end, (1))));
        require(_try(STRANGER, address(leases), abi.encodeCall(leases.end, (1))));
    }

    function test_freeze__stolen_wallet_is_frozen_and_awaits_recovery__the_thief_takes_lease_and_loan()
        external
    {
        require(_rent(RIVAL, 8760) && _pledge(ALICE, RIVAL));
        _admitAs(HEIR, RIVAL);
        vm.prank(AGENT);
        enforcement.freeze(cluster, RIVAL, ALL, "stolen");
        vm.prank(AGENT);
        uint256 order = enforcement.proposeRecovery(cluster, RIVAL, HEIR, "stolen");
        vm.prank(TRUSTEE);
        enforcement.confirmOrder(order);
        _warp(time + 13 days);
        vm.prank(RIVAL);
        leases.end(1);
        vm.prank(RIVAL);
        loans.assign(cluster, ALICE, STRANGER);
        require(usd.balanceOf(RIVAL) > 1_180_000e6);
    }

    function test_forcedTransfer__order_ripens_against_an_empty_wallet__its_shares_go_in_the_second_it_buys()
        external
    {
        IShareMarket market = IShareMarket(_new("ShareMarket", abi.encode(registry, usd)));
        vm.prank(AGENT);
        uint256 id = enforcement.proposeForcedTransfer(cluster, BUYER, ALICE, 6400 * SHARE, "x");
        _warp(time + 100 days);
        ShareOffer memory offer = ShareOffer(
            ALICE, address(0), cluster, true, uint64(6400 * SHARE), 0, 100e6, uint40(time + 1 days), 0
        );
        vm.prank(ALICE);
        share.approve(address(market), ALL);
        vm.prank(ALICE);
        market.post(offer);
        _fund(BUYER, address(market), 640_000e6);
        vm.prank(BUYER);
        market.take(offer, offer.shares);
        vm.prank(AGENT);
        enforcement.freeze(cluster, BUYER, ALL, "x");
        vm.prank(TRUSTEE);
        enforcement.confirmOrder(id);
        enforcement.executeOrder(id);
        require(share.balanceOf(BUYER) == 0 && usd.balanceOf(BUYER) == 0 && usd.balanceOf(ALICE) == 640_000e6);
    }

    function test_dismissAgent__holders_elect_a_transfer_agent__sponsor_and_trustee_dismiss_it_at_once()
        external
    {
        bytes memory electing = abi.encodeCall(vehicle.replaceTransferAgent, (AGENT, FRIEND));
        _vote(ALICE, address(vehicle), electing, true);
        bytes memory dismissing =
            abi.encodeCall(authority.revokeRole, (Powers.over(Powers.TRANSFER_AGENT, cluster), FRIEND));
        _offices(address(authority), dismissing);
        _object(address(governor), address(authority), dismissing);
        _warp(time + 14 days);
        vehicle.act(address(vehicle), electing);
        vehicle.act(address(authority), dismissing);
        require(!_isAgent(FRIEND) && !_isAgent(AGENT));
    }

    function test_close__stablecoin_pause_ends__the_sale_closes_in_that_second_not_a_day_later() external {
        _borrow(senior, PRINCIPAL, LENDER);
        _warp(time + 61 days);
        _enforce(senior, LENDER, auction.floorUsd6());
        usd.pause();
        _warp(auction.lot().endsAt);
        usd.unpause();
        auction.close();
    }

    // An outage is a jump in time without transactions.

    function test_outage__of_an_hour__impossible_figures_become_final_unchallenged() external {
        oracle.setDisputeWindow(1 hours);
        (ReportHeader memory header, ClusterFigures[] memory figures) = _next(1e6, GPUS);
        _warp(time + 1 hours);
        oracle.postReport(header, figures, _sign(REPORTER_KEY, oracle.reportDigest(header, figures)));
        _warp(time + 1 hours);
        vm.expectPartialRevert(IMetricsOracle.MetricsOracle_WindowOver.selector);
        disputes.refuteByHardware(header.root, cluster, header.epoch);
        require(oracle.finalize(cluster, 1) == 1);
    }

    function test_outage__over_an_auctions_end__no_late_bid_and_the_sale_closes_before_a_cure() external {
        _borrow(senior, PRINCIPAL, LENDER);
        _warp(time + 61 days);
        _enforce(senior, LENDER, auction.floorUsd6());
        _warp(auction.lot().endsAt);
        vm.expectPartialRevert(IAuction.Auction_TooLate.selector);
        auction.bid(2_400_000e6);
        auction.close();
    }
}

/// @notice The default test of a week. The cluster goes live 10 days early; its GPUs are down on the first day only.
contract FaultsOfAcceptance is FaultsFixture {
    function setUp() external {
        _buildWhole();
        _warp(START);
        _register();
        Charter memory charter = _charter();
        charter.testEpochs = 168;
        _constitute(new address[](0), charter, _terms());
        _subscribe(ALICE, 6400);
        _subscribe(BOB, 6400);
        _warp(CLOSES);
        _allot(ALICE);
        _allot(BOB);
        offering.release(cluster);
        oracle.setDisputeWindow(1 hours);
        _warp(DELIVER_BY - 10 days - 3 hours);
        _install(GPUS);
        this.run(24, 0);
        this.run(144, GPUS);
    }

    function test_accept__holder_challenges_twice_and_loses_both__the_supplier_loses_its_escrow() external {
        uint32 open = _challenge(ALICE);
        this.run(144, GPUS);
        _uphold(open);
        // Six good days are counted into the failed test.
        require(!vehicle.accept());
        this.run(vehicle.testEndsWith() + 1 - oracle.nextEpoch(cluster), GPUS);
        require(time + 4 days <= SETTLES);
        open = _challenge(ALICE);
        this.run(144, GPUS);
        _uphold(open);
        require(vehicle.accept() && offering.releasableUsd6(cluster) == 0);
        require(offering.refund(cluster, ALICE) == 320_000e6 && share.balanceOf(ALICE) == 6400 * SHARE);
        require(offering.refund(cluster, BOB) == 320_000e6);
    }

    function test_accept__the_arbiter_rules_within_a_day__the_supplier_is_paid() external {
        for (uint256 i = 0; i < 2; ++i) {
            this.run(vehicle.testEndsWith() + 1 - oracle.nextEpoch(cluster), GPUS);
            uint32 open = _challenge(ALICE);
            this.run(24, GPUS);
            _uphold(open);
            require(vehicle.accept() == (i == 1));
        }
        require(offering.release(cluster) == 640_000e6);
    }

    function test_accept__no_challenge__the_supplier_is_paid_nine_days_early() external {
        this.run(1, GPUS);
        require(!vehicle.accept());
        this.run(168, GPUS);
        require(vehicle.accept() && offering.release(cluster) == 640_000e6 && time + 9 days < SETTLES);
    }
}

/// @notice An EIP-7702 delegate without ERC-1271.
contract BareDelegate {}

/// @notice A passkey wallet on a chain without the P-256 precompile.
contract Passkey {
    bytes32 private immutable X;
    bytes32 private immutable Y;

    constructor(uint256 x, uint256 y) {
        (X, Y) = (bytes32(x), bytes32(y));
    }

    function isValidSignature(bytes32 digest, bytes calldata signature) external view returns (bytes4) {
        (bytes32 r, bytes32 s) = abi.decode(signature, (bytes32, bytes32));
        return P256.verifySolidity(digest, r, s, X, Y) ? msg.sig : bytes4(0);
    }
}

contract FaultsOfPayments is FaultsFixture {
    uint256 private constant OWN = 0x9A1;
    uint256 private constant SESSION = 0x9A2;
    address private constant GATEWAY = address(0x6A7E);

    IInferencePayments private payments;
    IX402Settler private settler;
    address private payer;
    address private key;

    function setUp() external {
        _buildWhole();
        _deliver();
        payments = IInferencePayments(
            _new("InferencePayments", abi.encode(address(0x7EA), authority, registry, waterfall, this, usd))
        );
        settler = IX402Settler(_new("X402Settler", abi.encode(payments, usd)));
        (payer, key) = (vm.addr(OWN), vm.addr(SESSION));
        _deposit(payer, 10e6);
        vm.prank(payer);
        payments.authorise(key, GATEWAY, 100e6, time + 30 days);
    }

    function _deposit(address to, uint256 amountUsd6) private {
        _fund(address(this), address(payments), amountUsd6);
        payments.depositFor(to, amountUsd6);
    }

    function _signed(uint256 signer, uint256 totalUsd6) private view returns (bytes memory) {
        (uint8 v, bytes32 r, bytes32 s) = vm.sign(signer, payments.voucherDigest(payer, GATEWAY, totalUsd6));
        return abi.encodePacked(payer, uint56(totalUsd6), r, uint256(s) | uint256(v - 27) << 255);
    }

    function _voucher(uint256 signer, uint256 totalUsd6) private view returns (bytes memory) {
        return bytes.concat(hex"00", _signed(signer, totalUsd6), hex"00");
    }

    function collect(address gateway, bytes memory batch) public returns (uint256) {
        Work[] memory works = new Work[](1);
        works[0] = Work(cluster, NO_MODEL);
        vm.prank(gateway);
        return payments.collect(batch, works, "root");
    }

    function _lock(uint256 signer, address gateway, uint256 coverUsd6, uint256 until) private {
        bytes memory signature =
            _sign(signer, payments.lockDigest(payer, vm.addr(signer), gateway, coverUsd6, until));
        address by = vm.addr(signer);
        vm.prank(gateway);
        payments.lock(payer, by, coverUsd6, until, signature);
    }

    function _withdraw(uint256 amountUsd6) private {
        vm.prank(payer);
        payments.requestWithdrawal(amountUsd6);
        _warp(time + 1 days);
        vm.prank(payer);
        payments.withdraw();
    }

    /// @dev An x402 payment of one dollar.
    function _x402(ClusterId id, bytes32 nonce)
        private
        returns (bytes memory packed, bytes memory signature)
    {
        usd.mint(payer, 1e6);
        bytes32 message = keccak256(
            abi.encode(
                usd.TRANSFER_WITH_AUTHORIZATION_TYPEHASH(),
                payer,
                settler.payTo(id, GATEWAY),
                1e6,
                0,
                time + 720,
                nonce
            )
        );
        signature = _sign(OWN, keccak256(bytes.concat(hex"1901", usd.DOMAIN_SEPARATOR(), message)));
        packed =
            abi.encodePacked(payer, uint56(1e6), uint40(time + 720), nonce, uint40(0), uint16(65), signature);
    }

    function _ahead(ClusterId id) private returns (uint256[] memory entries) {
        (bytes memory packed,) = _x402(id, "n");
        vm.prank(GATEWAY);
        settler.settleAhead(Work(id, NO_MODEL), packed);
        entries = new uint256[](2);
        (entries[0], entries[1]) = (uint256(uint160(payer)) << 96 | 1e6, uint256(bytes32("n")));
    }

    function settle(bytes memory packed) public returns (uint256) {
        vm.prank(GATEWAY);
        return settler.settle(Work(cluster, NO_MODEL), packed, new uint256[](0), "root");
    }

    function test_revoke__payer_revokes_after_being_served__pays_nothing_and_withdraws_all() external {
        bytes memory voucher = _voucher(SESSION, 4.99e6);
        vm.prank(payer);
        payments.revoke(key, GATEWAY);
        require(collect(GATEWAY, voucher) == 0);
        _withdraw(10e6);
        require(usd.balanceOf(payer) == 10e6);
    }

    function test_revoke__with_a_lock__the_gateway_is_paid() external {
        _lock(SESSION, GATEWAY, 5e6, time + 6 hours);
        vm.prank(payer);
        payments.revoke(key, GATEWAY);
        require(collect(GATEWAY, _voucher(SESSION, 4.99e6)) == 4.99e6);
    }

    function test_collect__own_voucher__cannot_be_revoked_and_takes_a_deposit_years_later() external {
        bytes memory voucher = _voucher(OWN, 1000e6);
        _withdraw(10e6);
        require(!_try(payer, address(payments), abi.encodeCall(payments.revoke, (payer, GATEWAY))));
        _warp(time + 1000 days);
        _deposit(payer, 1000e6);
        require(collect(GATEWAY, voucher) == 1000e6);
    }

    function test_settleAhead__cluster_that_never_earned__takes_the_money_and_cannot_pass_it_on() external {
        ClusterId never = ClusterId.wrap(99);
        uint256[] memory entries = _ahead(never);
        _warp(time + 2 days);
        vm.expectPartialRevert(IInferencePayments.InferencePayments_NotEarning.selector);
        settler.passOn(GATEWAY, Work(never, NO_MODEL), entries);
        require(usd.balanceOf(address(settler)) == 1e6);
    }

    function test_settle__stranger_submits_the_payment_first__all_is_income_and_no_credit() external {
        (bytes memory packed, bytes memory signature) = _x402(cluster, "n");
        usd.transferWithAuthorization(
            payer, settler.payTo(cluster, GATEWAY), 1e6, 0, time + 720, "n", signature
        );
        require(settle(packed) == 0 && settler.sweep(cluster, GATEWAY) == 1e6);
        require(waterfall.state(cluster).received == 1e6 && payments.account(payer).balanceUsd6 == 10e6);
    }

    function test_outage__of_15_minutes_at_a_keys_end__even_locked_charges_are_lost() external {
        _warp(time + 30 days - 15 minutes);
        _lock(SESSION, GATEWAY, 5e6, time + 15 minutes);
        _warp(time + 15 minutes);
        require(collect(GATEWAY, _voucher(SESSION, 5e6)) == 0);
    }

    function test_outage__of_a_day__anybody_turns_unused_x402_money_into_income() external {
        uint256[] memory entries = _ahead(cluster);
        _warp(time + 1 days);
        settler.passOn(GATEWAY, Work(cluster, NO_MODEL), entries);
        require(waterfall.state(cluster).received == 1e6);
    }

    // ------------------------------------------------------------------ smart accounts

    function _delegateCode(address account) private {
        PasskeyVm(address(vm)).setEvmVersion("prague");
        vm.etch(account, abi.encodePacked(hex"ef0100", new BareDelegate()));
        require(account.code.length == 23);
    }

    function test_signature__delegate_without_erc1271__desk_x402_and_attestations_refuse_the_key() external {
        IHolderDesk desk = IHolderDesk(_new("HolderDesk", abi.encode(registry)));
        DelegationAuthorization memory act =
            DelegationAuthorization(payer, new ClusterId[](0), payer, "1", time);
        desk.delegateWithAuthorization(act, _sign(OWN, desk.delegationDigest(act)));
        _delegateCode(payer);
        act.nonce = "2";
        bytes memory signature = _sign(OWN, desk.delegationDigest(act));
        vm.expectPartialRevert(IHolderDesk.HolderDesk_BadSignature.selector);
        desk.delegateWithAuthorization(act, signature);
        (bytes memory packed,) = _x402(cluster, "n");
        require(settle(packed) == 0);
        _delegateCode(vm.addr(0xB0B));
        vm.expectPartialRevert(IIdentityRegistry.IdentityRegistry_BadSignature.selector);
        this.admitAs(HEIR, HEIR);
    }

    function test_signature__passkey_without_the_precompile__its_valid_session_is_called_forged() external {
        (uint256 x, uint256 y) = PasskeyVm(address(vm)).publicKeyP256(77);
        Passkey wallet = new Passkey(x, y);
        SessionAuthorization memory session =
            SessionAuthorization(address(wallet), key, GATEWAY, 1e6, time + 9, 0, time);
        bytes32 digest = payments.sessionDigest(session);
        (bytes32 r, bytes32 s) = PasskeyVm(address(vm)).signP256(77, digest);
        bytes memory signature = abi.encode(r, uint256(s) > P256.N / 2 ? P256.N - uint256(s) : uint256(s));
        require(wallet.isValidSignature(digest, signature) != 0);
        vm.expectPartialRevert(IInferencePayments.InferencePayments_BadSignature.selector);
        payments.authoriseWithSignature(session, signature);
        vm.prank(address(wallet));
        payments.authorise(key, GATEWAY, 1e6, time + 9);
    }
}

/// @notice Four bonded reporters with the keys 1 to 4, and the real ReporterRegistry.
contract FaultsOfReporters is FaultsFixture {
    IReporterRegistry private reporters;

    function setUp() external {
        _build(true);
        _deliver();
        reporters =
            IReporterRegistry(_new("ReporterRegistry", abi.encode(address(0x7EA), authority, oracle, usd)));
        disputes = IDisputes(
            _new("Disputes", abi.encode(address(0x7EA), authority, registry, oracle, reporters, usd))
        );
        // Short for the deployment's wiring.
        authority.grantRole(0, address(reporters), 0);
        authority.grantRole(0, address(disputes), 0);
        address[] memory operators = new address[](4);
        for (uint256 i = 1; i <= 4; ++i) {
            address operator = operators[i - 1] = vm.addr(i);
            bytes memory possession = _sign(i, reporters.possessionDigest(operator, operator));
            _fund(operator, address(reporters), 10_000e6);
            vm.prank(operator);
            reporters.register(operator, possession, 10_000e6);
        }
        reporters.scheduleSet(operators);
        reporters.activate();
        oracle.setDisputeWindow(1 hours);
        _warp(time + 1 hours);
    }

    function _by(uint256 key, ReportHeader memory header, ClusterFigures[] memory figures)
        private
        view
        returns (SignedReport memory)
    {
        return SignedReport(header, figures, _sign(key, oracle.reportDigest(header, figures)));
    }

    /// @dev Reporter 4 does not sign.
    function _post(uint256 energyWh)
        private
        returns (ReportHeader memory header, ClusterFigures[] memory figures)
    {
        (header, figures) = _next(energyWh, GPUS);
        bytes32 digest = oracle.reportDigest(header, figures);
        oracle.postReport(header, figures, bytes.concat(_sign(1, digest), _sign(2, digest), _sign(3, digest)));
    }

    function test_postReport__reporters_slash_themselves__get_half_back_and_sign_on_without_a_bond()
        external
    {
        (ReportHeader memory header, ClusterFigures[] memory figures) = _next(1, GPUS);
        (, ClusterFigures[] memory others) = _next(2, GPUS);
        for (uint256 i = 1; i <= 3; ++i) {
            reporters.proveEquivocation(_by(i, header, figures), _by(i, header, others), 0, 0);
        }
        require(reporters.pay(address(this)) == 15_000e6);
        (header, figures) = _post(1e6);
        vm.prank(ALICE);
        disputes.refuteByHardware(header.root, cluster, header.epoch);
        disputes.rule(cluster, header.epoch, others[0], true);
        SignedReport memory evidence = _by(1, header, figures);
        vm.expectPartialRevert(IReporterRegistry.ReporterRegistry_NoBond.selector);
        disputes.penalise(cluster, header.epoch, evidence, 0);
    }

    function test_finalize__the_records_finalAt_passes__although_the_figures_are_refuted() external {
        (ReportHeader memory header,) = _post(1e6);
        disputes.refuteByHardware(header.root, cluster, header.epoch);
        _warp(time + 2 hours);
        require(oracle.report(header.root).finalAt < time && oracle.finalize(cluster, 1) == 0);
    }
}
