"""Values a holding of shares, from its purchases, sales and transfers."""
