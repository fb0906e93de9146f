"""Plans for reporters and for disputes."""
