"""The archive: files with the samples of final hours. Reporters write it, and auditors read it."""
