"""Let a hand-written PyTorch training loop survive the loss of a rank.

Import this module before ``init_process_group``, and change the loop::

    for batch in recovery.steps(loader, model, optimizer):
        with recovery.attempt():
            ...

Under another launcher than gorun, or under none, the loop runs as it would without these calls.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable, Iterator
from typing import Any, TypeVar

from gorun import _recovery

__all__ = ["attempt", "report", "steps"]

T = TypeVar("T")


def steps(iterable: Iterable[T], *state: Any) -> Iterator[T]:
    """Iterate over ``iterable``, and take a snapshot of the training state after each optimizer step.

    ``state`` lists the models and whatever else training changes. After a rank was lost, the state and the loop's
    variables are restored, and the interrupted item is yielded again. In a loop over epochs, wrap the inner loop too,
    without ``state``.
    """
    if not _recovery.requested():
        return iter(iterable)
    from gorun._recovery import loops  # imports torch

    return loops.steps(iterable, state, sys._getframe(1))


def attempt() -> contextlib.AbstractContextManager[None]:
    """Return a context for the whole body of the outermost ``steps`` loop. It ends the body early if a rank is lost."""
    if not _recovery.requested():
        return contextlib.nullcontext()
    from gorun._recovery import loops

    return loops.attempt()


def report(**values: Any) -> None:
    """Report metrics such as ``val_loss=x``, for ``--metrics``, the live page and sweeps. Only rank 0's are used."""
    if _recovery.requested():
        from gorun._recovery import session

        session.report(values)
