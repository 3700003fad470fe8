"""The Linux that a simulated program is told it runs on.  Programs log it, send it, and choose their calls by it."""

RELEASE = "6.1.0-knhk"
VERSION = "#1 SMP"
