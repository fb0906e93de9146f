"""Stores investors' applications for admission, and the gas that the platform pays for them."""
