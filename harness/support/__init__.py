"""Small modules that all others may use.

errors.py             the exceptions, and the exit codes of the commands
toml_file.py          gives an error in a TOML file its line, which toml_outline.py finds
output.py             prints lines that may have text from files and from nodes
progress.py           shows progress, and activity.py names work that reports none
places.py             where our own files are
last_words.py         finds the fatal line in the output of a crashed program
redaction.py          replaces secrets.  secret_forms.py finds their encodings, and secret_names.py guesses further ones
engine_choice.py      finds the Docker engine
container_limits.py   finds the limit that refuses a run, if the harness itself is in a container
"""
