// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {Powers} from "../../../contracts/access/Powers.sol";
import {ILeases} from "../../../contracts/market/interfaces/ILeases.sol";
import {IShareLoans} from "../../../contracts/market/interfaces/IShareLoans.sol";
import {IDisputes} from "../../../contracts/oracle/interfaces/IDisputes.sol";
import {ReportHeader} from "../../../contracts/oracle/interfaces/IMetricsOracle.sol";
import {IReporterRegistry} from "../../../contracts/oracle/interfaces/IReporterRegistry.sol";
import {IInferencePayments} from "../../../contracts/payments/interfaces/IInferencePayments.sol";
import {IPrepayments} from "../../../contracts/payments/interfaces/IPrepayments.sol";
import {ClusterFigures} from "../../../contracts/types/ClusterFigures.sol";
import {ClusterId} from "../../../contracts/types/ClusterId.sol";
import {FaultsFixture} from "../faults/FaultsFixture.sol";
import {vm} from "../Vm.sol";
import {Key, KEYS} from "./AcceptedLosses.sol";
import {AbiFunction, ReleaseAbi} from "./ReleaseAbi.sol";

/// @notice A whole platform without mocks, with a separate key for each role. Time passes here, and the honest
///         reporters, arbiter and keeper do their work.
abstract contract ExitsWorld is FaultsFixture {
    /// @dev A rich stranger who helps the hostile keys, and takes the roles that they can grant.
    uint256 internal constant ACCOMPLICE_KEY = 0xACC;
    uint256 internal constant CUSTOMER_KEY = 0xC057;
    uint256 internal constant SIGNED_USD6 = 10e6;
    uint256 internal constant HONEST_WALLETS = 11;
    address internal constant DEPOSITOR = address(0xDE90);
    address internal constant BIDDER = address(0xB1D);
    address private constant TREASURY = address(0x7EA);

    struct Callable {
        address target;
        AbiFunction entry;
    }

    address internal accomplice = vm.addr(ACCOMPLICE_KEY);
    address internal customer = vm.addr(CUSTOMER_KEY);
    mapping(Key key => address) internal accountOf;
    Callable[] internal callables;
    address[] internal targets;

    IInferencePayments internal payments;
    IPrepayments internal prepayments;
    IReporterRegistry internal reporters;
    ClusterId internal other;

    /// @dev The hostile keys of this history. They are equal if there is only one.
    Key[2] internal hostile;
    /// @dev How long the honest arbiter takes. After seven days a dispute lapses instead.
    uint256 internal rulingHours;
    /// @dev The GPUs are down before this second.
    uint256 internal workingFrom;
    uint32[] internal disputed;

    uint256 private _resolved;
    uint256 private _seed;
    ReleaseAbi private _abi;

    // ------------------------------------------------------------------ setting up

    function _buildPlatform(string memory release) internal {
        if (bytes(release).length != 0) contractRelease = release;
        _abi = ReleaseAbi(vm.deployCode("ReleaseAbi.sol:ReleaseAbi", ""));
        _abi.load(release);
        for (uint256 key = 0; key < KEYS; ++key) {
            accountOf[Key(key)] = address(uint160(0xCE100 + key));
        }
        accountOf[Key.KycProvider] = vm.addr(OWN_PROVIDER);
        accountOf[Key.Reporters] = vm.addr(REPORTER_KEY);
        accountOf[Key.Sponsor] = SPONSOR;
        accountOf[Key.Trustee] = TRUSTEE;
        accountOf[Key.TransferAgent] = AGENT;
        accountOf[Key.Operator] = OPERATOR;

        _build(true, "REFI");
        leases = ILeases(_add("Leases", abi.encode(authority, registry, oracle, waterfall, usd)));
        loans = IShareLoans(
            _add("ShareLoans", abi.encode(registry, identities, oracle, waterfall, capital, usd))
        );
        reporters = IReporterRegistry(_add("ReporterRegistry", abi.encode(TREASURY, authority, oracle, usd)));
        disputes =
            IDisputes(_add("Disputes", abi.encode(TREASURY, authority, registry, oracle, reporters, usd)));
        address models = _add("ModelRegistry", "");
        payments = IInferencePayments(
            _add("InferencePayments", abi.encode(TREASURY, authority, registry, waterfall, models, usd))
        );
        _add("X402Settler", abi.encode(payments, usd));
        _add("ShareMarket", abi.encode(registry, usd));
        // Always from the sources: it can be added to a platform of any release.
        prepayments =
            IPrepayments(vm.deployCode("Prepayments.sol:Prepayments", abi.encode(registry, waterfall, usd)));
        if (bytes(release).length == 0) _expose("Prepayments", address(prepayments));
        other = registry.registerCluster(accountOf[Key.OtherCluster], uint64(12_800 * SHARE), _spec());
        registry.registerShare(other, _new("ClusterShare", abi.encode("Other", "OTHER", other, extension)));
    }

    /// @dev Call it once the cluster is set up.
    function _handOver() internal {
        _expose("Authority", address(authority));
        _expose("IdentityRegistry", address(identities));
        _expose("ClusterRegistry", address(registry));
        _expose("MetricsOracle", address(oracle));
        _expose("Waterfall", address(waterfall));
        _expose("CapitalProceeds", address(capital));
        _expose("Enforcement", address(enforcement));
        _expose("RelatedParties", address(related));
        _expose("Offering", address(offering));
        _expose("ClusterShare", address(share));
        _expose("Vehicle", address(vehicle));
        _expose("Facility", address(senior));
        _expose("Auction", address(auction));
        _expose("HolderGovernor", address(governor));

        authority.grantRole(Powers.REPORTER_REGISTRY_ROLE, address(reporters), 0);
        authority.grantRole(Powers.DISPUTES_ROLE, address(disputes), 0);
        uint64[7] memory roles = _platformRoles();
        for (uint256 key = 0; key < roles.length; ++key) {
            authority.grantRole(roles[key], accountOf[Key(key)], 0);
        }
        authority.grantRole(Powers.over(Powers.TRUSTEE, other), accountOf[Key.OtherCluster], 0);

        _bond(REPORTER_KEY);
        _bond(ACCOMPLICE_KEY);
        vm.prank(accountOf[Key.OracleAdmin]);
        reporters.scheduleSet(_only(accountOf[Key.Reporters]));
        reporters.activate();
        _delegate(accountOf[Key.LargeHolder]);
        usd.mint(_admit(accomplice), 100_000_000e6);
    }

    /// @dev In the order of Key.
    function _platformRoles() internal pure returns (uint64[7] memory) {
        return [
            0,
            Powers.REGISTRAR_ROLE,
            Powers.GUARDIAN_ROLE,
            Powers.KYC_PROVIDER_ROLE,
            Powers.COMPLIANCE_ROLE,
            Powers.ORACLE_ADMIN_ROLE,
            Powers.ARBITER_ROLE
        ];
    }

    function _add(string memory name, bytes memory arguments) private returns (address deployed) {
        deployed = _new(name, arguments);
        _expose(name, deployed);
    }

    /// @dev Lets the search call the contract's functions, and binds them to their roles as a deployment does.
    function _expose(string memory name, address target) private {
        AbiFunction[] memory entries = _abi.functionsOf(name);
        require(entries.length != 0, name);
        bytes4[] memory selectors = new bytes4[](1);
        for (uint256 i = 0; i < entries.length; ++i) {
            callables.push(Callable(target, entries[i]));
            selectors[0] = entries[i].selector;
            if (entries[i].isRestricted && authority.getTargetFunctionRole(target, selectors[0]) == 0) {
                authority.setTargetFunctionRole(target, selectors, entries[i].role);
            }
        }
        targets.push(target);
        vm.prank(accomplice);
        usd.approve(target, type(uint256).max);
    }

    function _bond(uint256 key) private {
        address signer = vm.addr(key);
        bytes memory possession = _sign(key, reporters.possessionDigest(signer, signer));
        _fund(signer, address(reporters), 10_000e6);
        vm.prank(signer);
        reporters.register(signer, possession, 10_000e6);
    }

    function _only(address account) internal pure returns (address[] memory accounts) {
        accounts = new address[](1);
        accounts[0] = account;
    }

    // ------------------------------------------------------------------ one history

    function _begin(Key first, Key second, uint256 seed) internal {
        hostile = [first, second];
        _seed = uint256(keccak256(abi.encode(first, second, seed)));
        rulingHours = _random(10 * 24);
        vm.prank(accountOf[Key.OracleAdmin]);
        oracle.setDisputeWindow([1 hours, 6 hours, uint256(24 hours)][_random(3)]);
    }

    function _random(uint256 below) internal returns (uint256) {
        _seed = uint256(keccak256(abi.encode(_seed)));
        return _seed % below;
    }

    function _isHostile(Key key) internal view returns (bool) {
        return key == hostile[0] || key == hostile[1];
    }

    /// @dev Whether every hour is reported on time. That takes most of a search's time, so otherwise the reporters
    ///      post one report for each wait, and fall behind.
    function _isPunctual() internal view virtual returns (bool);

    function _wait(uint256 hourCount) internal {
        uint256 until = time + hourCount * 1 hours;
        while (time < until) {
            _warp(_isPunctual() ? time + 1 hours : until);
            this.work();
        }
    }

    /// @dev External, so that the memory is freed.
    function work() external {
        uint256 key = oracle.isReporter(accomplice) ? ACCOMPLICE_KEY : REPORTER_KEY;
        bool lies = (key == ACCOMPLICE_KEY || _isHostile(Key.Reporters)) && _random(8) == 0;
        (ReportHeader memory header, ClusterFigures[] memory metrics) =
            lies ? _next(_random(100_000), _random(GPUS)) : _next(0, time <= workingFrom ? 0 : GPUS);
        try oracle.postReport(header, metrics, _sign(key, oracle.reportDigest(header, metrics))) {} catch {}
        while (_resolved < disputed.length && _resolve(disputed[_resolved])) ++_resolved;
        oracle.finalize(cluster, 10_000);
        try vehicle.accept() {} catch {}
    }

    function _resolve(uint32 epoch) private returns (bool isOver) {
        (ClusterFigures posted, uint256 finalAt, bool isHeld) = oracle.postedFigures(cluster, epoch);
        if (!isHeld || _try(STRANGER, address(disputes), abi.encodeCall(disputes.lapse, (cluster, epoch)))) {
            return true;
        }
        if (_isHostile(Key.Arbiter) || time < finalAt + rulingHours * 1 hours) return false;
        bytes memory ruling = abi.encodeCall(disputes.rule, (cluster, epoch, posted, false));
        return _try(accountOf[Key.Arbiter], address(disputes), ruling);
    }

    /// @dev The hostile keys have stopped, and help nobody. Their pauses, disputes and unconfirmed freezes run out.
    function _outwait() internal {
        _wait(31 * 24);
        address[HONEST_WALLETS] memory wallets = _honestWallets();
        for (uint256 i = 0; i < wallets.length; ++i) {
            try enforcement.lapseFreeze(cluster, wallets[i]) {} catch {}
        }
    }

    /// @dev Alice holds, Bob has borrowed from Rival, and Lender has lent to the cluster.
    function _honestWallets() internal view returns (address[HONEST_WALLETS] memory) {
        return [
            ALICE,
            BOB,
            loans.walletOf(cluster, BOB),
            RIVAL,
            LENDER,
            SUPPLIER,
            LESSEE,
            customer,
            DEPOSITOR,
            OPERATOR,
            BIDDER
        ];
    }
}
