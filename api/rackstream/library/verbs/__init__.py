"""The methods of `PlatformClient`, by role."""
