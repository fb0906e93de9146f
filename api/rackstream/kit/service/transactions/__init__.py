"""Signs and sends an account's transactions."""
