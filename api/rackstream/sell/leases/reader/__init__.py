"""Reads leases, their prices, curtailments and the reporters' statements."""
