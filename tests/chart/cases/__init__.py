"""The cases of the chart."""
