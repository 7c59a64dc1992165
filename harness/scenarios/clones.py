"""For the scripts that build another version of Synod in a clone of their own."""

import os

# What makes git work on another repository than the one that it is run in. It sets these for its hooks.
REDIRECTIONS = ("GIT_DIR", "GIT_COMMON_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY")


def environment():
    """One through which no command reaches the user's repository."""
    return {name: value for name, value in os.environ.items() if name not in REDIRECTIONS}
