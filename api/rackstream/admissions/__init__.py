"""The admission service: takes investors' applications, and admits those that are approved."""
