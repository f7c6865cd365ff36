"""Training state that survives the loss of a rank."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any

from gorun._rank import arrays, binding, snapshot
from gorun._rank.binding import UsageError
from gorun._rank.job import job
from gorun._rank.snapshot import Snapshot


class State:
    """Base class for state that saves, restores and synchronizes itself. Most programs can use ``ObjectState``."""

    def __init__(self, bcast_object: object = None, get_rank: object = None) -> None:
        """Accept Horovod's two arguments for compatibility, and ignore them."""
        self._callbacks: list[Callable[[], object]] = []
        self._running = False  # in use by elastic.run

    def register_reset_callbacks(self, callbacks: Iterable[Callable[[], object]]) -> None:
        """Register functions to call whenever the set of ranks changes, for example to rescale the learning rate."""
        self._callbacks.extend(callbacks)

    def on_reset(self) -> None:
        """Run ``reset`` and the reset callbacks. This is called before ``sync`` whenever the set of ranks changes."""
        self.reset()
        for callback in self._callbacks:
            callback()

    def commit(self) -> None:
        """Save the state as the recovery point. All ranks must call this. The job may be resized or stopped here."""
        self.save()
        if self._running:
            if not job.steps.optimized:
                job.steps.applied()
            job.steps.end(self._hold())

    def check_host_updates(self) -> None:
        """Allow the job to be resized here. This also commits the state."""
        self.commit()

    def save(self) -> None:
        """Save a copy of the state."""
        raise NotImplementedError

    def restore(self) -> None:
        """Restore the saved copy."""
        raise NotImplementedError

    def sync(self) -> None:
        """Broadcast the state of rank 0 to all ranks."""
        raise NotImplementedError

    def reset(self) -> None:
        """Adapt the state to a new set of ranks."""

    # The methods below are called by elastic.run.

    def _hold(self) -> bytes:
        """Make the saved state the recovery point, and return the table of its tensors."""
        return b"[]"

    def _recover(self) -> None:
        self.restore()

    def _resume(self, table: list[Any]) -> None:
        raise UsageError("--resume: gorun cannot access the values of a custom State: keep them in an ObjectState or a TorchState")

    def _share(self) -> None:
        """Synchronize the state across ranks at the start of a generation, and save it."""
        self.sync()
        self.save()

    def _watch(self) -> contextlib.AbstractContextManager[None]:
        """Return a context that takes snapshots without ``commit``, if the state can detect the start of a step."""
        return contextlib.nullcontext()


def _loads_itself(value: Any) -> bool:
    return hasattr(value, "state_dict") and hasattr(value, "load_state_dict")


class ObjectState(State):
    """State that stores its keyword arguments as attributes. They may be arrays or any picklable values.

    Values with ``state_dict`` and ``load_state_dict`` are restored in place. Other values are replaced by copies.
    """

    def __init__(self, bcast_object: object = None, get_rank: object = None, **kwargs: Any) -> None:
        super().__init__()
        for name, value in kwargs.items():
            if name.startswith("_") or hasattr(State, name):
                raise ValueError(f"a state can't have a value called {name}: choose another name")
            setattr(self, name, value)
        self._names = list(kwargs)
        self._saved = Snapshot()
        self._held: Snapshot | None = None  # the recovery point, which the library may read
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
            self._held = None  # it is about to be held again, so its memory can be reused
        try:
            super().commit()
        finally:
            if self._running and self._held is None:  # partly overwritten, so an emergency checkpoint must not use it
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
                elif arrays.is_tensor(own) and own.requires_grad and own.is_leaf:  # an optimizer refers to this exact tensor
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
        """Return whether a subclass overrides save, restore or sync, and so may hold state that gorun cannot see."""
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
