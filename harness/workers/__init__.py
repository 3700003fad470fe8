"""The worker processes that searches and shrinking share, and the room that a machine has for real clusters."""
