"""The gateway: sells inference on the clusters' model servers and collects the payments."""
