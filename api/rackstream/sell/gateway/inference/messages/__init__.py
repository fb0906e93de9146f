"""Translates between Anthropic's Messages API and OpenAI's chat completions."""
