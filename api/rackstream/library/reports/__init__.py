"""The results of simulations and shortcuts, and their charts."""
