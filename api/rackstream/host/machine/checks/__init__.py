"""The checks of `rackstream status` and `serve`. Each is good, bad, a remark, or not checked."""
