"""The programs of `bench_readings.py`. They run with either release of the package."""
