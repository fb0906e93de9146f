"""The command `rackstream`: its nouns, the old spellings and the console."""
