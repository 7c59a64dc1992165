"""What Python does by itself only for Ctrl-C."""

import signal
import sys


def clean_up_on_signals():
    """Has `kill` and a closed terminal end the script through its `finally` and `with`, so that no server or folder is left."""
    for ending in (signal.SIGTERM, signal.SIGHUP):
        # Under nohup, a closed terminal must not end anything.
        if signal.getsignal(ending) != signal.SIG_IGN:
            signal.signal(ending, lambda number, _: sys.exit(128 + number))
