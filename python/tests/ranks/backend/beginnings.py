"""Groups that are destroyed and made again."""

from __future__ import annotations

import os
import threading

import collectives
import messages
import torch.distributed as dist
from checks import FOLDER, TIMEOUT, place


def case_from_the_environment() -> None:
    assert dist.get_backend().lower() == "gorun"
    collectives.case_average()


def case_again() -> None:
    """One store serves group after group, and no thread or descriptor stays behind."""
    rank, size = place()
    store, held = dist.FileStore(str(FOLDER / "again"), size), []
    dist.destroy_process_group()
    for _ in range(4):
        dist.init_process_group("gorun", store=store, rank=rank, world_size=size, timeout=TIMEOUT)
        collectives.case_average()
        if rank == 0:
            store.set("store_based_barrier_key:1", "0")  # torch 1.13 leaves the count of its own barrier
        messages.case_tags()
        dist.destroy_process_group()
        held.append((threading.active_count(), len(os.listdir("/proc/self/fd"))))
    assert held[-1] <= held[0], f"threads and descriptors after each group: {held}"
