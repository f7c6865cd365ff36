"""gorun's process group for torchft: ``torchft.Manager(pg=ProcessGroupGorun(), ...)``."""

from __future__ import annotations

import logging
import sys
from datetime import timedelta
from typing import Any

try:
    from torchft.process_group import ProcessGroupWrapper
except ImportError as error:
    raise ImportError(f"gorun.torchft needs torchft ({error}): pip install torchft==0.2.0 opentelemetry-sdk==1.39.1") from None

from gorun import distributed
from gorun._backend.work import Done, Work

__all__ = ["ProcessGroupGorun"]


class _Replicas(distributed.ProcessGroup):
    """The process group of one quorum. Each of its ranks belongs to another replica, which is a job of its own."""

    _spans_jobs = True


def _called_by_manager() -> bool:
    return sys._getframe(2).f_globals.get("__name__") == "torchft.manager"


class ProcessGroupGorun(ProcessGroupWrapper):  # type: ignore[misc]
    """Replaces ``torchft.ProcessGroupGloo``. ``timeout`` limits both a reconfiguration and each operation.

    torchft's Manager learns of a failure from ``errored``, as it does with NCCL, and then discards the step. An exception
    would crash torchft's DistributedDataParallel in the backward pass. All other callers get exceptions.
    """

    def __init__(self, timeout: timedelta = timedelta(seconds=60)) -> None:
        super().__init__(timeout)
        self._error: Exception | None = None

    def configure(self, *args: Any, **kwargs: Any) -> None:
        """Leave the current group, and join the group of a new quorum."""
        try:
            super().configure(*args, **kwargs)
            self._error = None
        except RuntimeError as error:
            if not _called_by_manager():
                raise
            self._fail(error)

    def allreduce(self, tensors: list[Any], opts: Any = None) -> Any:
        """Start an all-reduce."""
        if not _called_by_manager():
            return super().allreduce(tensors, opts)
        if self._error is not None:
            return Done(tensors)
        work, quiet = super().allreduce(tensors, opts), Work(tensors)

        def finish(_: Any) -> None:
            if not work.is_success():
                self._fail(work.exception())
            quiet.finish(None)

        work.get_future().add_done_callback(finish)
        return quiet

    def errored(self) -> Exception | None:
        """Return the error that has made the current group unusable, if any."""
        return self._error

    def _fail(self, error: Exception) -> None:
        self._error = error
        logging.getLogger(__name__).warning("%s: torchft discards this step", error)

    def _create_pg(self, store: Any, rank: int, world_size: int) -> _Replicas:
        return _Replicas(store, rank, world_size, self._timeout)

    def getBackendName(self) -> str:
        return "torchft-gorun"

    def set_timeout(self, timeout: timedelta) -> None:
        """Set the timeout of the current group and of later ones."""
        if self._pg is not None:
            self._pg.set_timeout(timeout)
        super().set_timeout(timeout)

    def shutdown(self) -> None:
        """Leave the current group after all started collectives have completed."""
        if self._pg is not None:
            self._pg.shutdown()
        super().shutdown()
