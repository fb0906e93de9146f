"""A deal as its cluster file describes it: the forecast, and the money that buys the hardware."""
