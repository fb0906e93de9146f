"""Serves a small language model through an OpenAI-compatible API, for use without a GPU."""
