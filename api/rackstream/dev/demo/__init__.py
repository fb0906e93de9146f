"""The demo: its scenario, the equations that check it, and its reports."""
