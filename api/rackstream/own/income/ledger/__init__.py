"""A cluster's income from outside, and the rules that pay each dollar once."""
