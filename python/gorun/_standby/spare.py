"""A spare runs its script until the script first needs its rank, and waits there until a rank is lost."""

from __future__ import annotations

import atexit
import gc
import os
import sys

from gorun._standby import environ, modules

_LIGHTNING = ("lightning.fabric.utilities.rank_zero", "lightning_fabric.utilities.rank_zero")


def start() -> None:
    """Make the first lookup of a rank variable wait for the rank."""
    environ.withhold(_await_rank, exempt=_is_lightning_import)


class _LaterRank:
    """Stands for this process's rank, and waits for it when it is compared."""

    def __eq__(self, other: object) -> bool:
        return int(os.environ["RANK"]) == other

    __hash__ = None  # type: ignore[assignment]


def _is_lightning_import() -> bool:
    """Return whether Lightning is reading the rank in the middle of its import, which a spare should complete."""
    frame = sys._getframe(1)
    while frame.f_back and not frame.f_globals.get("__name__", "").startswith("lightning"):
        frame = frame.f_back
    if frame.f_globals.get("__name__") not in _LIGHTNING or not frame.f_back or frame.f_back.f_code.co_name != "<module>":
        return False
    frame.f_globals["rank_zero_only"].rank = _LaterRank()
    return True


def _await_rank() -> None:
    modules.preload()
    from gorun._rank.binding import HorovodInternalError
    from gorun._rank.job import Reason, job
    from gorun._recovery.roster import roster

    if "torch.distributed" in sys.modules:
        from gorun._recovery import loops  # noqa: F401  saves time during the recovery
    gc.freeze()  # Trainer collects garbage before it trains, which takes 0.4 s if it has to scan the libraries
    atexit.register(gc.unfreeze)
    roster.is_newcomer = True
    while not roster.hosts:
        try:
            roster.join()
        except HorovodInternalError as error:
            roster.leave(Reason.INTERRUPTED, str(error))
    place = job.place
    if start := roster.starts.get(place.rank):
        os.environ.update(start.variables)
        if os.path.exists("/dev/nvidiactl"):  # the lost rank's GPU may be in use, if this is another host
            _choose_gpu(place.rank, roster.hosts, roster.local_ranks)
    else:  # all ranks were lost
        numbers = place.rank, place.local_rank, place.local_size, place.cross_rank, place.rank, place.rank, place.local_rank, place.local_size, place.cross_rank
        os.environ.update(zip(environ.RANK_VARIABLES, map(str, numbers)))
    for name in _LIGHTNING:
        if hasattr(sys.modules.get(name), "rank_zero_only"):
            sys.modules[name].rank_zero_only.rank = place.rank


def _choose_gpu(rank: int, hosts: list[str], local_ranks: list[str | None]) -> None:
    """Set LOCAL_RANK to a value that no other rank on this host has."""
    here = [r for r, host in enumerate(hosts) if host == hosts[rank]]
    free = [str(n) for n in range(len(here)) if str(n) not in (local_ranks[r] for r in here)]
    os.environ["LOCAL_RANK"] = free[[r for r in here if local_ranks[r] is None].index(rank)]
