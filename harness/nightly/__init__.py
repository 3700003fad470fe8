"""The nightly run: a canary, known bugs, sweeps and properties."""
