"""`rackstream.local`: an empty platform on this machine, for the user's own cluster."""
