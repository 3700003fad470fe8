"""Groups, shrinks and stores the failures of a sweep."""
