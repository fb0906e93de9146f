"""For trying Rackstream out on one machine: the local system, the demo, scenarios."""
