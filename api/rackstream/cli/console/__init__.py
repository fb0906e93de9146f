"""The console, and the tables that it shares with the commands."""
