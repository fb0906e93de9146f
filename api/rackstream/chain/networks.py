"""Names public chains, and checks the URLs of their nodes."""

from typing import Final, NamedTuple

from rackstream.domain.errors import ConfigurationError
from rackstream.domain.types import LOCAL_CHAIN_ID

MAIN_NETWORKS: Final = {
    1: "Ethereum",
    10: "OP Mainnet",
    50: "XDC",
    56: "BNB Smart Chain",
    100: "Gnosis",
    130: "Unichain",
    137: "Polygon",
    143: "Monad",
    146: "Sonic",
    324: "ZKsync Era",
    480: "World Chain",
    999: "HyperEVM",
    1329: "Sei",
    5000: "Mantle",
    8453: "Base",
    42161: "Arbitrum One",
    42220: "Celo",
    43114: "Avalanche",
    57073: "Ink",
    59144: "Linea",
    81457: "Blast",
    534352: "Scroll",
}
"""The names of the chains on which USDC is real money, by chain id."""


class PublicTestNetwork(NamedTuple):
    """A chain whose ETH has no value. Anybody may use `rpc_url`."""

    name: str
    rpc_url: str
    faucets_url: str


_ETHEREUM_FAUCETS: Final = "https://ethereum.org/developers/docs/networks/"

TEST_NETWORKS: Final = {
    1301: PublicTestNetwork(
        "Unichain Sepolia",
        "https://sepolia.unichain.org",
        "https://docs.unichain.org/docs/tools/faucets",
    ),
    43113: PublicTestNetwork(
        "Avalanche Fuji",
        "https://api.avax-test.network/ext/bc/C/rpc",
        "https://core.app/tools/testnet-faucet",
    ),
    80002: PublicTestNetwork(
        "Polygon Amoy", "https://polygon-amoy.drpc.org", "https://faucet.polygon.technology"
    ),
    84532: PublicTestNetwork(
        "Base Sepolia",
        "https://sepolia.base.org",
        "https://docs.base.org/base-chain/tools/network-faucets",
    ),
    421614: PublicTestNetwork(
        "Arbitrum Sepolia", "https://sepolia-rollup.arbitrum.io/rpc", _ETHEREUM_FAUCETS
    ),
    560048: PublicTestNetwork("Hoodi", "https://rpc.hoodi.ethpandaops.io", _ETHEREUM_FAUCETS),
    11155111: PublicTestNetwork(
        "Sepolia", "https://ethereum-sepolia-rpc.publicnode.com", _ETHEREUM_FAUCETS
    ),
    11155420: PublicTestNetwork(
        "OP Sepolia", "https://sepolia.optimism.io", "https://console.optimism.io/faucet"
    ),
}

_COINS: Final = {
    50: "XDC",
    56: "BNB",
    100: "XDAI",
    137: "POL",
    143: "MON",
    146: "S",
    999: "HYPE",
    1329: "SEI",
    5000: "MNT",
    42220: "CELO",
    43113: "AVAX",
    43114: "AVAX",
    80002: "POL",
}
"""The symbol of the coin that pays for gas, for the chains that do not use ETH."""


def coin_of(chain_id: int) -> str:
    """Return the symbol of the coin that pays for gas."""
    return _COINS.get(chain_id, "ETH")


def wallet_parameters(chain_id: int, rpc_url: str) -> dict[str, object]:
    """Build the `wallet_addEthereumChain` parameter (EIP-3085) that adds a chain to a wallet."""
    name = "Rackstream local" if chain_id == LOCAL_CHAIN_ID else network_name(chain_id)
    coin = coin_of(chain_id)
    return {
        "chainId": hex(chain_id),
        "chainName": name,
        "rpcUrls": [rpc_url],
        "nativeCurrency": {"name": coin, "symbol": coin, "decimals": 18},
    }


def network_name(chain_id: int) -> str:
    """Return a chain's name for use in a sentence, such as "your wallet is on …"."""
    if chain_id == LOCAL_CHAIN_ID:
        return "the local chain"
    if chain_id in TEST_NETWORKS:
        return TEST_NETWORKS[chain_id].name
    return MAIN_NETWORKS.get(chain_id, f"chain {chain_id}")


def where_to_get_coins(chain_id: int) -> str:
    """Return a sentence that tells a person where to get ETH for gas."""
    if chain_id in TEST_NETWORKS:
        return f"Faucets give them for free: {TEST_NETWORKS[chain_id].faucets_url}"
    if chain_id in MAIN_NETWORKS:
        return f"Buy {coin_of(chain_id)} in your wallet or at an exchange."
    return "Ask the platform’s operator for ETH."


def require_http(url: str) -> str:
    """Return a node's URL if it is http or https. Otherwise raise ConfigurationError."""
    if not url.startswith(("http://", "https://")):
        scheme = url.partition("://")[0] if "://" in url else None
        message = "a node's URL must begin with http:// or https://"
        if scheme in ("ws", "wss"):
            message += f", not {scheme}:. Use your RPC provider's HTTP endpoint"
        raise ConfigurationError(message, value=scheme)
    return url
