"""Indexes posted reports, and answers the API's queries about clusters and epochs."""
