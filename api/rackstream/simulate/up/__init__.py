"""`rackstream up`: keeps all services running, with simulated customers."""
