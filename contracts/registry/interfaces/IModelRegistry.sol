// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;

import {ModelId} from "../../types/ModelId.sol";

/// @notice A model as it is registered.
/// @param owner The account that registered it. Never changes.
/// @param payTo The account that new royalties are credited to.
/// @param royaltyBps Current royalty, in 1/10,000 of the payments for the model's use.
/// @param nextRoyaltyBps The royalty from `nextFrom` on, which may be in the past.
/// @param weightsHash Hash of the weights, as stated by the owner; 0 if not stated.
struct Model {
    address owner;
    address payTo;
    uint256 royaltyBps;
    uint256 nextRoyaltyBps;
    uint256 nextFrom;
    bytes32 weightsHash;
}

/// @title ModelRegistry
/// @notice Records each model's owner and royalty. Anyone can register a model. The account that collects income names
///         the model that was used, if any, so a model earns only if somebody sells it.
///
///         *Id.* The hash of owner and name. Different owners can use the same name, so nobody can squat on one, and
///         anyone who knows the owner can check a name against the id. The owner therefore never changes. New weights
///         are a new model with a new name.
///
///         *Royalty.* At most MAX_ROYALTY_BPS. A decrease applies at once, an increase after ROYALTY_NOTICE_SECONDS.
///
/// @dev It holds no money and has no roles.
interface IModelRegistry {
    /// @param name The model's name. It is not stored, and appears only in this event.
    event ModelRegistered(
        ModelId indexed modelId,
        address indexed owner,
        address payTo,
        uint256 royaltyBps,
        bytes32 weightsHash,
        string name
    );
    /// @notice From `fromAt` on the royalty is `royaltyBps`.
    event RoyaltySet(ModelId indexed modelId, uint256 previousBps, uint256 royaltyBps, uint256 fromAt);
    event PayToSet(ModelId indexed modelId, address indexed payTo);

    error ModelRegistry_ZeroAddress();
    error ModelRegistry_OverLimit(uint256 royaltyBps, uint256 limit);
    /// @notice The name (`length` bytes) is empty, longer than `limit`, or not printable ASCII.
    error ModelRegistry_InvalidName(uint256 length, uint256 limit);
    error ModelRegistry_Registered(ModelId modelId);
    error ModelRegistry_Unknown(ModelId modelId);
    error ModelRegistry_NotTheOwner(address caller, address owner);

    /// @notice Register a model of the caller.
    /// @dev Caller: anyone, who becomes its owner permanently.
    ///      Reverts with:
    ///      - ModelRegistry_InvalidName if `name` breaks the rule below.
    ///      - ModelRegistry_ZeroAddress if `payTo` is zero.
    ///      - ModelRegistry_OverLimit above MAX_ROYALTY_BPS.
    ///      - ModelRegistry_Registered if the caller has used this name before.
    /// @param name 1 to MAX_NAME_BYTES characters of printable ASCII, so that no two look alike.
    /// @param payTo The account that royalties are credited to.
    /// @param royaltyBps In 1/10,000 of the payments for the model's use.
    /// @param weightsHash Stored as stated, and never verified; 0 for none.
    /// @return modelId Equal to `modelIdOf(caller, name)`.
    function register(string calldata name, address payTo, uint256 royaltyBps, bytes32 weightsHash)
        external
        returns (ModelId modelId);

    /// @notice Set the royalty, replacing any pending change. An increase applies after the notice period, anything
    ///         else at once.
    /// @dev Caller: the model's owner.
    ///      Reverts with:
    ///      - ModelRegistry_Unknown or ModelRegistry_NotTheOwner unless the caller registered the model.
    ///      - ModelRegistry_OverLimit above MAX_ROYALTY_BPS.
    /// @param modelId The hash of owner and name; see `modelIdOf`.
    /// @param royaltyBps In 1/10,000 of the payments for the model's use.
    /// @return fromAt The Unix second from which it applies, without a further call.
    function setRoyalty(ModelId modelId, uint256 royaltyBps) external returns (uint256 fromAt);

    /// @notice Credit future royalties to `payTo`.
    /// @dev Caller: the model's owner.
    ///      Reverts with:
    ///      - ModelRegistry_Unknown or ModelRegistry_NotTheOwner unless the caller registered the model.
    ///      - ModelRegistry_ZeroAddress if `payTo` is zero.
    /// @param modelId The hash of owner and name; see `modelIdOf`.
    /// @param payTo Takes over at once. Royalties that were already credited do not move.
    function setPayTo(ModelId modelId, address payTo) external;

    /// @notice `keccak256(abi.encode(owner, name))`, whether or not that model is registered.
    /// @param owner The account that calls `register`.
    /// @param name Case-sensitive, and not validated here.
    function modelIdOf(address owner, string calldata name) external pure returns (ModelId);

    /// @notice A model's registration, with the royalty at this second, or ModelRegistry_Unknown.
    /// @param modelId The hash of owner and name; see `modelIdOf`.
    function model(ModelId modelId) external view returns (Model memory);

    /// @notice The model's current payee and its royalty in 1/10,000, or ModelRegistry_Unknown.
    /// @param modelId The hash of owner and name; see `modelIdOf`.
    function royaltyOf(ModelId modelId) external view returns (address payTo, uint256 royaltyBps);
}
