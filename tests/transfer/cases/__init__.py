"""The cases of `run.py`, one in each module."""
