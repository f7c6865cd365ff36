"""Standby processes, which load a script's libraries before a failure makes them ranks."""

from __future__ import annotations

import os


def start() -> None:
    """Make this process stand by, if gorun started it for that. gorun.pth imports the package before the script runs."""
    if os.environ.get("GORUN_STANDBY") == "spare":
        os.environ["GORUN_STANDBY"] = ""  # child processes don't stand by
        from gorun._standby import spare

        spare.start()
