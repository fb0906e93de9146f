"""One run of the whole system, from GPU samples to claims."""
