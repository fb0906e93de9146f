"""Reads GPU samples from NVML, from NVIDIA's and AMD's exporters, and from recorded traces."""
