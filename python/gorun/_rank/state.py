"""What survives the loss of a rank."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from gorun._rank import arrays, binding, snapshot
from gorun._rank.binding import UsageError
from gorun._rank.job import job
from gorun._rank.snapshot import Snapshot


class State:
    """State that saves, restores and synchronises itself. ``ObjectState`` does that for most programs."""

    def __init__(self, bcast_object: object = None, get_rank: object = None) -> None:
        """Horovod's two arguments are accepted, and not needed."""
        self._callbacks: list[Callable[[], object]] = []
        self._running = False  # elastic.run has this state

    def register_reset_callbacks(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """Has functions called whenever the ranks have changed, such as to scale the learning rate."""
        self._callbacks.extend(callbacks)

    def on_reset(self) -> None:
        """Is called whenever the ranks have changed, before ``sync``."""
        self.reset()
        for callback in self._callbacks:
            callback()

    def commit(self) -> None:
        """Saves the state as the one to recover from. All ranks call it. The job may be resized or stopped here."""
        self.save()
        if self._running:
            if not job.steps.optimized:
                job.steps.applied()
            job.steps.end(self._hold())

    def check_host_updates(self) -> None:
        """Lets the job be resized here, which takes a commit."""
        self.commit()

    def save(self) -> None:
        """Keeps a copy of the state."""
        raise NotImplementedError

    def restore(self) -> None:
        """Goes back to that copy."""
        raise NotImplementedError

    def sync(self) -> None:
        """Gives all ranks the state of rank 0."""
        raise NotImplementedError

    def reset(self) -> None:
        """Adapts to other ranks."""

    # What elastic.run calls.

    def _hold(self) -> bytes:
        """Makes the saved state the one to recover from, and lists its tensors."""
        return b"[]"

    def _recover(self) -> None:
        self.restore()

    def _resume(self, table: list[Any]) -> None:
        raise UsageError("--resume: gorun can't see into a State that saves itself: keep the values in an ObjectState or a TorchState")

    def _share(self) -> None:
        """Gives all ranks one state when a generation begins, and saves it."""
        self.sync()
        self.save()

    def _watch(self) -> contextlib.AbstractContextManager[None]:
        """Takes snapshots without ``commit``, where the state can tell when a step begins."""
        return contextlib.nullcontext()


def _loads_itself(value: Any) -> bool:
    return hasattr(value, "state_dict") and hasattr(value, "load_state_dict")


class ObjectState(State):
    """Keeps its keyword arguments as attributes: arrays, and whatever can be pickled.

    Values with ``state_dict`` and ``load_state_dict`` are restored in place. Others are replaced by copies.
    """

    def __init__(self, bcast_object: object = None, get_rank: object = None, **kwargs: Any) -> None:
        super().__init__()
        for name, value in kwargs.items():
            if name.startswith("_") or hasattr(State, name):
                raise ValueError(f"a state can't have a value called {name}: choose another name")
            setattr(self, name, value)
        self._names = list(kwargs)
        self._saved = Snapshot()
        self._held: Snapshot | None = None  # which the library may read
        ObjectState.save(self)

    if TYPE_CHECKING:

        def __getattr__(self, name: str) -> Any: ...
        def __setattr__(self, name: str, value: Any) -> None: ...

    def save(self) -> None:
        if self._saved is self._held:
            self._saved = Snapshot()
        self._saved.take(self._values())

    def restore(self) -> None:
        self._load(self._saved.values())

    def sync(self) -> None:
        self._sync(0)

    def commit(self) -> None:
        if self._running and self._saved is self._held:
            self._held = None  # it is held again at once, so its memory can be reused
        try:
            super().commit()
        finally:
            if self._running and self._held is None:  # half overwritten: an emergency checkpoint must not have it
                binding.call("hold", b"", 0)

    def _values(self) -> dict[str, Any]:
        values = {name: getattr(self, name) for name in self._names}
        return {name: value.state_dict() if _loads_itself(value) else value for name, value in values.items()}

    def _load(self, values: dict[str, Any], whose: str = "the saved state") -> None:
        if values.keys() != set(self._names):
            raise UsageError(f"{whose} has {sorted(values)}, rank {job.place.rank} has {sorted(self._names)}: run the same program")
        for name, value in values.items():
            own = getattr(self, name)
            try:
                if _loads_itself(own):
                    own.load_state_dict(value)
                elif arrays.is_tensor(own) and own.requires_grad and own.is_leaf:  # an optimizer knows this very tensor
                    arrays.assign(own, value)
                else:
                    setattr(self, name, value)
            except (RuntimeError, ValueError) as error:
                raise UsageError(f"state.{name} of rank {job.place.rank} doesn't fit {whose}: {' '.join(str(error).split())}") from None

    def _sync(self, root: int) -> None:
        if job.join().rank == root:
            ObjectState.save(self)
        self._saved = self._saved.broadcast(root)
        self._load(self._saved.values(), f"the state of rank {root}")

    def _extended(self) -> bool:
        """Says whether a subclass keeps more than gorun sees."""
        return any(getattr(type(self), name) is not getattr(ObjectState, name) for name in ("save", "restore", "sync"))

    def _hold(self) -> bytes:
        self._held = self._saved
        return self._held.table()

    def _recover(self) -> None:
        self._saved = self._held or self._saved
        self.restore()

    def _resume(self, table: list[Any]) -> None:
        self._load(snapshot.read(table), "the checkpoint")

    def _share(self) -> None:
        if self._extended():
            super()._share()
        else:
            self._sync(job.place.source)
