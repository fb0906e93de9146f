"""The pages of loans against shares."""
