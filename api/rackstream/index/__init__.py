"""The index behind the web pages: past events, and the state derived from them."""
