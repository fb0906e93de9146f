"""Implements `rackstream statement`, which lists a holder's yearly income for tax returns."""
