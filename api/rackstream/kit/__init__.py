"""What all features are built from: commands, web routes and keeper tasks."""
