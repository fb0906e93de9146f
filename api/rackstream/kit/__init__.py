"""What all features build on: commands, web pages and keeper tasks."""
