"""An account's side of the market: its open offers, and its loans against shares."""
