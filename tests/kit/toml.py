"""Reads TOML, also with the Python 3.10 of Ubuntu 22.04."""

import sys

if sys.version_info >= (3, 11):
    from tomllib import loads
else:
    from tomli import loads

__all__ = ["loads"]
