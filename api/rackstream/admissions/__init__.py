"""The admission service: receives investors' applications, and admits the approved investors."""
