"""Onboarding of investors: their applications, and their sponsored gas."""
