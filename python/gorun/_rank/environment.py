"""Read the environment that a launcher sets for a process before it joins its job."""

from __future__ import annotations

import dataclasses
import importlib
import socket
from collections.abc import Mapping


@dataclasses.dataclass(frozen=True)
class Place:
    """A rank's position in a generation. Mirrors Place in the Go package rank."""

    rank: int
    size: int
    local_rank: int
    local_size: int
    cross_rank: int
    cross_size: int
    homogeneous: bool
    generation: int = 0
    source: int = 0
    late: bool = False


def promised(environ: Mapping[str, str]) -> Place:
    """Return the position that the launcher assigned to this process. A spare has none, and gets the last rank."""

    def number(names: str, default: int) -> int:
        name = next((name for name in names.split() if name in environ), None)
        if name and not environ[name].isdecimal():
            raise ValueError(f"{name}={environ[name]!r} is not a number: unset it, or start the program with gorun")
        return int(environ[name]) if name else default

    size = number("WORLD_SIZE", 1)
    rank = min(number("RANK", 0), size - 1)
    local_size = max(1, min(number("LOCAL_WORLD_SIZE", size), size))
    hosts = number("HOROVOD_CROSS_SIZE GROUP_WORLD_SIZE", 1)
    local_rank = min(number("LOCAL_RANK", rank), local_size - 1)
    return Place(rank, size, local_rank, local_size, number("HOROVOD_CROSS_RANK GROUP_RANK", 0), hosts, hosts * local_size == size)


def port_beside_torchrun(environ: Mapping[str, str]) -> bytes | None:
    """Agree on a free port on rank 0's host, if torchrun's own store occupies MASTER_PORT."""
    if environ.get("TORCHELASTIC_USE_AGENT_STORE") != "True":
        return None
    store = importlib.import_module("torch.distributed").TCPStore(environ["MASTER_ADDR"], int(environ["MASTER_PORT"]))
    key = "gorun/port/" + environ.get("TORCHELASTIC_RESTART_COUNT", "0")
    if environ["RANK"] == "0":
        with socket.socket() as probe:
            probe.bind(("", 0))
            store.set(key, str(probe.getsockname()[1]))
    return bytes(store.get(key))
