"""The keeper: sends routine transactions that anybody may send, such as income distributions."""
