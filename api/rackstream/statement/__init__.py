"""`rackstream statement`: a holder's yearly income statement, for tax returns."""
