"""Queues: each message that went in comes out."""
