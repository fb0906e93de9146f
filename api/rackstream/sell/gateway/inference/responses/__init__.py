"""Translates between OpenAI's Responses API and chat completions."""
