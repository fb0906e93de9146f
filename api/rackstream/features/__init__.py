"""Contains one package for each feature of the contracts. See README.md."""
