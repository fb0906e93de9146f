"""The platform as a whole: deployment, roles, pauses, and errors that all contracts share."""
