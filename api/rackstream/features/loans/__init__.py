"""Loans that pay for hardware, and consents."""
