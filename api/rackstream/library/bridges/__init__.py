"""Offers the contracts to web3, ape and Solidity projects."""
