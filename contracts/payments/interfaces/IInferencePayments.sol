// SPDX-License-Identifier: MIT
pragma solidity 0.8.37;

import {IModelRegistry} from "../../registry/interfaces/IModelRegistry.sol";
import {ClusterId} from "../../types/ClusterId.sol";
import {ModelId} from "../../types/ModelId.sol";
import {Work} from "../../types/Work.sol";

/// @notice A payer's account.
/// @param balanceUsd6 The balance that can be collected, locked or withdrawn, in 10⁻⁶ dollars. It excludes locked
///        funds.
/// @param requestedUsd6 The part requested for withdrawal. It can be collected until it is withdrawn, but gateways
///        should rely only on the rest.
/// @param withdrawableAt Unix second from which it can be withdrawn; 0 if there is no request or it has lapsed.
/// @param nonce The nonce of the payer's next signed session authorisation.
struct PayerAccount {
    uint256 balanceUsd6;
    uint256 requestedUsd6;
    uint256 withdrawableAt;
    uint256 nonce;
}

/// @notice The spending terms of one key of a payer at one gateway. The payer's own key has no limit or expiry.
/// @param limitUsd6 The most that may ever be collected, in 10⁻⁶ dollars.
/// @param expiresAt Unix second from which nothing more is collected.
/// @param collectedUsd6 Total collected.
/// @param lockedUsd6 Funds that only this gateway can collect, until they are released.
/// @param lockedUntil Unix second from which anybody may release it.
struct Channel {
    uint256 limitUsd6;
    uint256 expiresAt;
    uint256 collectedUsd6;
    uint256 lockedUsd6;
    uint256 lockedUntil;
}

/// @notice A payer's signed authorisation of a session key; see `authorise`.
/// @param nonce The payer's current nonce. Every change of a session key increments it, which voids older
///        authorisations.
/// @param deadline Last Unix second at which it can be submitted.
struct SessionAuthorization {
    address payer;
    address key;
    address gateway;
    uint256 limitUsd6;
    uint256 expiresAt;
    uint256 nonce;
    uint256 deadline;
}

/// @notice Why a voucher was not collected in full.
///         - Unauthorised: the signer is not a key of this payer at this gateway. The voucher is forged or for another
///           gateway, chain or contract; or its key was never authorised, or was revoked before it spent anything.
///         - Expired: its key has expired.
///         - OverLimit: it exceeds its key's limit.
///         - InsufficientBalance: the payer's balance is too low, or locked for other channels.
///         - OutOfStep: its parts were packed for a different collected total. Nothing is collected until it is
///           repacked with the remaining parts.
enum Shortfall {
    Unauthorised,
    Expired,
    OverLimit,
    InsufficientBalance,
    OutOfStep
}

/// @title InferencePayments
/// @notice Lets customers pay per inference without a transaction for each. A customer deposits a balance and, with
///         each request, signs the cumulative amount that a gateway may take. The gateway periodically collects from
///         many payers in one transaction. The money becomes income of the clusters that did the work.
///
///         *Voucher.* `Voucher(address payer,address gateway,uint256 cumulativeUsd6)` in the EIP-712 domain
///         ("Rackstream InferencePayments", "1", chain id, this contract), signed by the payer or a session key. A
///         contract payer signs `AccountVoucher`, with the same fields (ERC-1271). If its owner is also a session key,
///         each signature is thus valid in only one channel. Amounts are cumulative per channel (payer, key, gateway):
///         the largest counts, and a replay collects nothing. Channels are independent.
///
///         *Session key.* A hot key that the payer authorises to sign vouchers for one gateway, with a limit and an
///         expiry.
///
///         *Lock.* With the key's signature, a gateway can reserve part of the payer's balance for a channel, for a
///         limited time. No other channel can collect it, and the payer cannot withdraw it. Without a lock, a voucher
///         is covered only by the balance at the time of collection.
///
///         *Withdrawal.* The payer requests it WITHDRAWAL_DELAY_SECONDS in advance, so that gateways can still collect.
///         The request lapses WITHDRAWAL_WINDOW_SECONDS after that. All payouts are pull payments.
///
///         *Royalty.* Income is attributed to a work: a cluster and a model. For a model in `IModelRegistry`, the
///         royalty is rounded down and credited to the model's current payee. The cluster gets the rest.
///
///         Apart from direct transfers to this contract, exactly:
///
///             stablecoin held = Σ balances + Σ locked + Σ owed to clusters + owed to the treasury + Σ royalties owed
///
/// @dev Assumes that the stablecoin has 6 decimals. The permit and authorisation functions also need EIP-2612, and
///      EIP-3009 with signatures as bytes. Incoming amounts are measured by balance difference.
interface IInferencePayments {
    /// @notice `amountUsd6` arrived from `from` for `payer`, who now has a balance of `balanceUsd6`.
    event Deposited(address indexed payer, address indexed from, uint256 amountUsd6, uint256 balanceUsd6);
    /// @notice `gateway` gave `amountUsd6` back for work not done, as `receiptHash` says.
    event Refunded(
        address indexed gateway,
        address indexed payer,
        bytes32 indexed receiptHash,
        uint256 amountUsd6,
        uint256 balanceUsd6
    );
    /// @notice `from` paid for inference, and gave `creditedUsd6` of it to payers' balances.
    /// @param entries One word per credit: payer (160 bits) and amount (96 bits, in 10⁻⁶ dollars).
    event Credited(
        address indexed from, bytes32 indexed receiptsRoot, uint256 creditedUsd6, uint256[] entries
    );
    /// @notice A withdrawal was requested; zero cancels the request. Collections and locks cap the request at the
    ///         remaining balance without emitting this event.
    event WithdrawalRequested(address indexed payer, uint256 requestedUsd6, uint256 withdrawableAt);
    event Withdrawn(address indexed payer, uint256 amountUsd6, uint256 balanceUsd6);
    event SessionAuthorised(
        address indexed payer,
        address indexed key,
        address indexed gateway,
        uint256 limitUsd6,
        uint256 expiresAt
    );
    /// @notice The key was revoked. Its vouchers can collect only locked funds, until `expiresAt`.
    event SessionRevoked(
        address indexed payer,
        address indexed key,
        address indexed gateway,
        uint256 limitUsd6,
        uint256 expiresAt
    );
    /// @notice `addedUsd6` more, `lockedUsd6` in all, are set aside for the channel.
    event Locked(
        address indexed payer,
        address indexed key,
        address indexed gateway,
        uint256 addedUsd6,
        uint256 lockedUsd6,
        uint256 lockedUntil
    );
    /// @notice Locked funds returned to the payer's balance.
    event Released(
        address indexed payer,
        address indexed key,
        address indexed gateway,
        uint256 amountUsd6,
        uint256 balanceUsd6
    );
    /// @notice A gateway collected `collectedUsd6` from all payers together.
    /// @param receiptsRoot Merkle root of the receipts that justify amounts and allocation.
    /// @param entries One word per voucher that collected something: payer (160 bits), the key's last 40 bits, and the
    ///        amount (56 bits, in 10⁻⁶ dollars). A payer can create two keys with the same last 40 bits; `channel`
    ///        shows which one paid.
    event VouchersCollected(
        address indexed gateway, bytes32 indexed receiptsRoot, uint256 collectedUsd6, uint256[] entries
    );
    /// @notice `shortUsd6` of a voucher could not be collected. It can be collected once the cause is fixed.
    event VoucherShort(
        address indexed gateway,
        address indexed payer,
        address indexed key,
        Shortfall reason,
        uint256 cumulativeUsd6,
        uint256 shortUsd6
    );
    /// @notice `amountUsd6` was collected for a cluster, across all its models. It includes the platform fee,
    ///         `feeUsd6`, and the royalties in RoyaltyAllocated.
    event IncomeAllocated(
        ClusterId indexed clusterId,
        address indexed gateway,
        bytes32 indexed receiptsRoot,
        uint256 amountUsd6,
        uint256 feeUsd6
    );
    /// @notice `to` is owed a royalty of `amountUsd6` for a cluster's use of a model.
    event RoyaltyAllocated(
        ModelId indexed modelId,
        ClusterId indexed clusterId,
        address indexed to,
        bytes32 receiptsRoot,
        uint256 amountUsd6
    );
    /// @notice All royalties that were owed to `to` were paid.
    event RoyaltyPaid(address indexed to, uint256 amountUsd6);
    /// @notice The cluster's income was refused; `owedUsd6` under this root waits for `forward`.
    event IncomeDeferred(
        ClusterId indexed clusterId,
        bytes32 indexed receiptsRoot,
        uint256 amountUsd6,
        uint256 owedUsd6,
        bytes reason
    );
    /// @notice Deferred income was paid to the Waterfall.
    event IncomeForwarded(ClusterId indexed clusterId, bytes32 indexed receiptsRoot, uint256 amountUsd6);
    /// @notice From `fromAt` on the platform keeps `feeBps` of 10,000.
    event PlatformFeeScheduled(uint256 previousBps, uint256 feeBps, uint256 fromAt);
    event TreasuryPaid(address indexed treasury, uint256 amountUsd6);

    error InferencePayments_UnsupportedStablecoin(address stablecoin, uint8 decimals, uint8 required);
    error InferencePayments_ZeroAddress();
    error InferencePayments_ZeroAmount();
    error InferencePayments_ZeroRoot();
    error InferencePayments_OverLimit(uint256 amountUsd6, uint256 limit);
    error InferencePayments_InsufficientBalance(address payer, uint256 amountUsd6, uint256 balanceUsd6);
    error InferencePayments_NothingToWithdraw(address payer);
    /// @notice The withdrawal is due at `withdrawableAt`.
    error InferencePayments_TooEarly(address payer, uint256 withdrawableAt);
    /// @notice The request could be paid until `lapsedAt`.
    error InferencePayments_Lapsed(address payer, uint256 lapsedAt);
    error InferencePayments_InvalidKey(address key);
    /// @notice `payer` has not authorised `key` at `gateway`, or the authorisation expired at `expiresAt`.
    error InferencePayments_NoSession(address payer, address key, address gateway, uint256 expiresAt);
    error InferencePayments_BadSignature(address signer);
    error InferencePayments_WrongNonce(address payer, uint256 nonce, uint256 expected);
    /// @notice The timestamp `second` has passed, or is earlier than `notBefore`.
    error InferencePayments_Expired(uint256 second, uint256 notBefore);
    error InferencePayments_TooLate(uint256 second, uint256 limit);
    /// @notice The limit or cover is too low for the amounts already collected and locked.
    error InferencePayments_LimitTooLow(uint256 limitUsd6, uint256 least);
    /// @notice The lock holds until `lockedUntil`, and `account` is not its gateway.
    error InferencePayments_StillLocked(address account, uint256 lockedUntil);
    error InferencePayments_NothingLocked(address payer, address key, address gateway);
    /// @notice A voucher ends at byte `end` of a batch of `length`.
    error InferencePayments_Malformed(uint256 end, uint256 length);
    error InferencePayments_NoSuchPlace(uint256 place, uint256 count);
    /// @notice A work must come after the one before: by cluster, then by model.
    error InferencePayments_NotAscending(Work previous, Work work);
    /// @notice The cluster has never been Live and cannot receive income.
    error InferencePayments_NotEarning(ClusterId clusterId);
    error InferencePayments_NothingOwed(ClusterId clusterId, bytes32 receiptsRoot);
    /// @notice A contract's signature check must get its full 100,000 gas. Gateways should add 112,000 to the estimate
    ///         for each.
    error InferencePayments_TooLittleGas(uint256 gas, uint256 required);

    // ------------------------------------------------------------------ balance

    /// @notice Add `amountUsd6`, approved before, to the caller's balance.
    /// @return arrivedUsd6 The amount received, measured by balance difference, as in all deposit and refund functions.
    function deposit(uint256 amountUsd6) external returns (uint256 arrivedUsd6);

    /// @notice Like `deposit`, but credits `payer`, who then owns the money.
    function depositFor(address payer, uint256 amountUsd6) external returns (uint256 arrivedUsd6);

    /// @notice `deposit` with an EIP-2612 permit of exactly that amount.
    /// @dev A failed permit is ignored: if somebody front-ran it, the allowance already exists.
    function depositWithPermit(uint256 amountUsd6, uint256 deadline, uint8 v, bytes32 r, bytes32 s)
        external
        returns (uint256 arrivedUsd6);

    /// @notice Deposit an EIP-3009 authorisation signed by `from` to the balance of `payer`. Anyone can submit it.
    /// @param salt Makes the authorisation unique. Its nonce is `depositNonce(payer, salt)`, so the submitter cannot
    ///        credit another payer.
    function depositWithAuthorization(
        address from,
        address payer,
        uint256 amountUsd6,
        uint256 validAfter,
        uint256 validBefore,
        bytes32 salt,
        bytes calldata signature
    ) external returns (uint256 arrivedUsd6);

    /// @notice Refund `payer` for work that was not done. The caller pays from its own approved funds, because
    ///         collected money already belongs to the clusters.
    function refund(address payer, uint256 amountUsd6, bytes32 receiptHash)
        external
        returns (uint256 arrivedUsd6);

    /// @notice Like `refund`, but signed by the gateway (EIP-3009 with the nonce `refundNonce(payer, receiptHash)`), so
    ///         that the payer can submit it. One refund per payer and receipt.
    function refundWithAuthorization(
        address gateway,
        address payer,
        uint256 amountUsd6,
        uint256 validAfter,
        uint256 validBefore,
        bytes32 receiptHash,
        bytes calldata signature
    ) external returns (uint256 arrivedUsd6);

    /// @notice Request a withdrawal of `amountUsd6`, replacing any earlier request. Zero cancels it.
    function requestWithdrawal(uint256 amountUsd6) external;

    /// @notice Pay the caller the requested amount, capped at the lowest balance since the request. Possible from
    ///         WITHDRAWAL_DELAY_SECONDS after the request, for WITHDRAWAL_WINDOW_SECONDS.
    function withdraw() external returns (uint256 amountUsd6);

    // ------------------------------------------------------------------ session keys

    /// @notice Authorise `key` to spend the caller's balance at `gateway`, replacing its previous terms.
    /// @param limitUsd6 The channel's cumulative limit, including the amount already collected.
    /// @param expiresAt Unix second from which nothing is collected; not before a lock's end.
    function authorise(address key, address gateway, uint256 limitUsd6, uint256 expiresAt) external;

    /// @notice Like `authorise`, with the payer's signature (ECDSA or ERC-1271).
    function authoriseWithSignature(SessionAuthorization calldata authorization, bytes calldata signature)
        external;

    /// @notice Revoke a key at once, and void all signed authorisations that are not yet submitted.
    /// @dev Locked funds were already promised, and stay collectable until the lock ends. The gateway loses any
    ///      uncollected amount beyond them.
    function revoke(address key, address gateway) external;

    // ------------------------------------------------------------------ locks

    /// @notice Lock enough of the payer's balance to cover the channel's vouchers up to `coverUsd6`. The lock ends at
    ///         `until`, at most MAX_LOCK_SECONDS from now. The gateway calls this with the key's ECDSA signature over
    ///         `Lock(address payer,address key,address gateway,uint256 coverUsd6,uint256 until)`.
    /// @dev A contract cannot sign a lock, and can sign vouchers only as their payer. It could deny its signatures at
    ///      collection, so its lock would guarantee nothing. It must authorise a session key instead. An account with
    ///      delegated code (EIP-7702) signs with its own key.
    ///
    ///      The cover is cumulative, like a voucher: locked = cover − collected, so a replay adds nothing. The call
    ///      reverts if it would shorten or reduce the lock, or if the whole cover is already collected. A withdrawal
    ///      request is permanently capped at the unlocked balance. Otherwise a payer could hide its balance in its own
    ///      lock until the request falls due.
    function lock(address payer, address key, uint256 coverUsd6, uint256 until, bytes calldata signature)
        external;

    /// @notice Return locked funds to the payer's balance. The gateway can call at any time, anyone else after the lock
    ///         ends.
    function release(address payer, address key, address gateway) external;

    // ------------------------------------------------------------------ collecting

    /// @notice Collect each voucher's outstanding amount and pay it to the clusters. The caller is the vouchers'
    ///         gateway.
    /// @param vouchers Packed as `VoucherBatch` describes, each with its ordered allocation to works.
    /// @param works The works that the allocations refer to, sorted by cluster, then by model.
    /// @param receiptsRoot Merkle root of the receipts behind them.
    /// @return collectedUsd6 The total from all payers. It equals the sum credited to clusters, platform and model
    ///         owners.
    /// @dev Each voucher yields the minimum of its uncollected amount, its key's remaining limit, the sum of its parts,
    ///      and the payer's funds. Parts are filled in order, so a shortfall affects the last ones; it can be collected
    ///      later. A voucher with parts states the channel's collected total and is skipped if that differs, so
    ///      resubmitting the same bytes never changes the split. If anything other than its parts limits a voucher,
    ///      VoucherShort is emitted. Other vouchers are unaffected.
    function collect(bytes calldata vouchers, Work[] calldata works, bytes32 receiptsRoot)
        external
        returns (uint256 collectedUsd6);

    /// @notice Retry paying income that the Waterfall rejected at collection. Anyone can call.
    function forward(ClusterId clusterId, bytes32 receiptsRoot) external returns (uint256 amountUsd6);

    // ------------------------------------------------------------------ paying at once

    /// @notice Pay `amountUsd6` for completed work without a voucher, as x402 settlement does. The caller must have
    ///         approved it. `credits` go to payers' balances, and the rest is the cluster's income.
    /// @param credits One word each: payer (160 bits) and amount (96 bits, in 10⁻⁶ dollars). Credits are paid in full;
    ///        the cluster bears any transfer fee of the stablecoin.
    /// @param receiptsRoot The caller's reference for the payment.
    /// @return incomeUsd6 The cluster's income, before platform fee and royalty are deducted.
    function pay(Work calldata work, uint256 amountUsd6, uint256[] calldata credits, bytes32 receiptsRoot)
        external
        returns (uint256 incomeUsd6);

    // ------------------------------------------------------------------ royalties

    /// @notice Pay `payTo` all royalties that it is owed. Anyone can call.
    function payRoyalty(address payTo) external returns (uint256 amountUsd6);

    // ------------------------------------------------------------------ platform

    /// @notice Set the platform fee, in 1/10,000 and at most MAX_FEE_BPS. It takes effect after FEE_NOTICE_SECONDS.
    ///         Caller: the ADMIN_ROLE.
    function schedulePlatformFee(uint256 feeBps) external;

    /// @notice Pay the treasury what the platform has kept. Anyone can call.
    function payTreasury() external returns (uint256 amountUsd6);

    // ------------------------------------------------------------------ views

    function account(address payer) external view returns (PayerAccount memory);

    function channel(address payer, address key, address gateway) external view returns (Channel memory);

    /// @notice The most that this channel's vouchers could collect now. It excludes a withdrawal that is due, since the
    ///         payer could make it first. A withdrawal that is not yet due is included.
    function collectableUsd6(address payer, address key, address gateway) external view returns (uint256);

    /// @notice Deferred income that `forward` would pay.
    function owedUsd6(ClusterId clusterId, bytes32 receiptsRoot) external view returns (uint256);

    function treasuryOwedUsd6() external view returns (uint256);

    /// @notice Where models are registered.
    function MODELS() external view returns (IModelRegistry);

    /// @notice The amount that `payRoyalty` would pay, across all models with this payee.
    function royaltyOwedUsd6(address payTo) external view returns (uint256);

    /// @notice The current platform fee in 1/10,000, the next fee, and when that takes effect.
    function platformFee() external view returns (uint256 feeBps, uint256 nextFeeBps, uint256 nextFrom);

    function voucherDigest(address payer, address gateway, uint256 cumulativeUsd6)
        external
        view
        returns (bytes32);

    /// @notice The digest that a contract payer validates (ERC-1271).
    function accountVoucherDigest(address payer, address gateway, uint256 cumulativeUsd6)
        external
        view
        returns (bytes32);

    function lockDigest(address payer, address key, address gateway, uint256 coverUsd6, uint256 until)
        external
        view
        returns (bytes32);

    /// @notice The EIP-712 digest of a `SessionAuthorization`, with the fields in declaration order.
    function sessionDigest(SessionAuthorization calldata authorization) external view returns (bytes32);

    function depositNonce(address payer, bytes32 salt) external pure returns (bytes32);

    function refundNonce(address payer, bytes32 receiptHash) external pure returns (bytes32);
}
