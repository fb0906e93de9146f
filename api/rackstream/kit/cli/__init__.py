"""Building blocks of commands: options, the connection, confirmation and output."""
