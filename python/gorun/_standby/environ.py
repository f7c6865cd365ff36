"""Withhold the environment variables that a standby process cannot know yet."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection
from typing import Any

RANK_VARIABLES = (
    "RANK",
    "LOCAL_RANK",
    "LOCAL_WORLD_SIZE",
    "GROUP_RANK",
    "ROLE_RANK",
    "HOROVOD_RANK",
    "HOROVOD_LOCAL_RANK",
    "HOROVOD_LOCAL_SIZE",
    "HOROVOD_CROSS_RANK",
)


def withhold(resolve: Callable[[], None], names: Collection[str] = RANK_VARIABLES, exempt: Callable[[], bool] = lambda: False) -> None:
    """Remove variables from ``os.environ``, until the program looks one of them up.

    That lookup puts them back and calls ``resolve``, which may block, and sets their real values. A lookup during
    which ``exempt`` returns true finds nothing instead.
    """
    ordinary: Any = type(os.environ)
    withheld = {name: os.environ[name] for name in names if name in os.environ}
    for name in withheld:  # not with unsetenv, because the Go library reads the environment that the process started with
        del vars(os.environ)["_data"][os.fsencode(name)]
    pid = os.getpid()

    def look_up(environ: Any, name: str) -> Any:
        if name in names and os.getpid() == pid and not exempt():
            environ.__class__ = ordinary
            environ.update(withheld)
            resolve()
        return ordinary.__getitem__(environ, name)

    os.environ.__class__ = type(ordinary.__name__, (ordinary,), {"__getitem__": look_up})
