"""Route collectives on CUDA tensors to torch's NCCL backend."""

from __future__ import annotations

import threading
from datetime import timedelta
from typing import Any, Callable

import torch.distributed as dist

from gorun import _nccl
from gorun._backend.compiling import uncompiled
from gorun._backend.library import Group, refuse_forked
from gorun._backend.member import Member

# Sends and receives are not routed. Those of a batch would deadlock in NCCL, because torch groups them only in C++.
_COLLECTIVES = """allreduce allreduce_coalesced reduce broadcast allgather all_gather_single all_gather_single_coalesced gather gather_single
    scatter reduce_scatter reduce_scatter_single reduce_scatter_single_coalesced alltoall all_to_all_single""".split()  # noqa: SIM905


def _first(value: Any) -> Any:
    """Return the first tensor in nested arguments."""
    if not isinstance(value, (list, tuple)):
        return value
    return next((found for found in map(_first, value) if found is not None), None)


class Routes(Member):
    """Creates the NCCL group at the first collective that needs it, and shuts it down with the process group."""

    def attach(self, group: Group, store: Callable[[], Any]) -> None:
        super().attach(group, store)
        self._nccl: Any = None
        self._nccl_store = store
        self._connecting = threading.Lock()

    def _connected(self, device: Any) -> Any:
        refuse_forked()
        with self._connecting:
            if self._nccl is None:
                store, group = dist.PrefixStore(f"{self._prefix} nccl {self._name}", self._nccl_store()), self._group
                self._nccl = _nccl.connect(store, group.rank, group.size, timedelta(seconds=group.seconds), device)
            return self._nccl

    def shutdown(self) -> None:
        if self._nccl is not None:
            self._nccl.shutdown()
        super().shutdown()

    def abort_devices(self) -> None:
        if self._nccl is not None:
            self._nccl.abort()


def _route(own: Callable[..., Any], name: str) -> Callable[..., Any]:
    def routed(self: Routes, *args: Any, **kwargs: Any) -> Any:
        first = _first(args)
        if not _nccl.takes(first) or self._group.on_host:
            return own(self, *args, **kwargs)
        self._sequence += 1
        return getattr(self._connected(first.device), name)(*args, **kwargs)

    return routed


def with_nccl(group: type[Member]) -> type[Member]:
    """Return a subclass of ``group`` that routes each collective to NCCL, if NCCL supports it under any of its names."""
    methods = {}
    for own in (vars(group)[name] for name in _COLLECTIVES):
        names = [name for name, method in vars(group).items() if method is own]
        if known := [name for name in names if hasattr(dist.ProcessGroupNCCL, name)]:
            methods.update(dict.fromkeys(names, _route(own, known[0])))
    return uncompiled(type(group.__name__, (Routes, group), methods), methods)
