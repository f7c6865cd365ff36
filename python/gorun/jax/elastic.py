"""Elastic training for JAX programs."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any, TypeVar

import jax

from gorun import elastic
from gorun.jax._host import eager, recoverable
from gorun.numpy import rank, size

__all__ = ["JaxState", "ObjectState", "run"]

T = TypeVar("T")


class JaxState(elastic.ObjectState):
    """State that stores its keyword arguments as attributes. They may be pytrees or any picklable values."""

    commit = eager(elastic.ObjectState.commit)


ObjectState = JaxState


def run(func: Callable[..., T]) -> Callable[..., T]:
    """Decorate a training function, whose first argument is a ``JaxState``, to survive changes in the set of ranks."""

    @functools.wraps(func)
    def start(*args: Any, **kwargs: Any) -> T:
        compiled_for = rank(), size()

        @functools.wraps(func)
        def attempt(*args: Any, **kwargs: Any) -> T:
            nonlocal compiled_for
            if compiled_for != (rank(), size()):  # compiled code holds both as constants
                compiled_for = rank(), size()
                jax.clear_caches()
            with recoverable():
                return func(*args, **kwargs)

        jax.effects_barrier()
        return elastic.run(attempt)(*args, **kwargs)

    return start
