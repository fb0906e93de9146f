"""The share's stream, recomputed: its days, its rates, and what each holder has earned."""
