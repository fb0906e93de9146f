"""One folder for each feature of the contracts, with the same few files in each."""
