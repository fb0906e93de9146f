"""Sends notices and a machine's problems to people, by mail, chat or webhook."""
