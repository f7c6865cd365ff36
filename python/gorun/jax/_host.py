"""Keep collectives in program order, whether they are called from compiled code or from Python."""

from __future__ import annotations

import contextlib
import functools
import logging
from collections.abc import Callable, Iterator
from typing import Any, TypeVar, cast

import jax
import jax.numpy as jnp
import numpy as np
from jax.experimental import io_callback

from gorun import _callback
from gorun.numpy import HorovodInternalError

F = TypeVar("F", bound=Callable[..., Any])


def tracing() -> bool:
    """Return whether JAX is tracing the caller. The arguments don't reveal that, because they may be constants."""
    return isinstance(jnp.add(0, 0), jax.core.Tracer)


def each(operation: Callable[[Any, str], Any], tree: Any, name: str | None, shape: Callable[[tuple[int, ...]], tuple[int, ...]] = tuple) -> Any:
    """Apply a collective to every leaf, passing the leaf's name. ``shape`` gives the result shape for compiled code."""
    found, structure = jax.tree_util.tree_flatten_with_path(tree)
    names = [(name or "") + jax.tree_util.keystr(path) for path, _ in found]
    leaves = [jnp.asarray(leaf) for _, leaf in found]

    def run(arrays: list[Any]) -> list[Any]:
        return [operation(np.asarray(x), label) for x, label in zip(arrays, names)]

    if tracing() or any(isinstance(x, jax.core.Tracer) for x in leaves):
        results = [jax.ShapeDtypeStruct(shape(x.shape), x.dtype) for x in leaves]
        return structure.unflatten(io_callback(_callback.recorded()(run), results, leaves, ordered=True))
    jax.effects_barrier()
    return structure.unflatten(map(jnp.asarray, run(leaves)))


def eager(function: F) -> F:
    """Wrap a function to first wait for the collectives in compiled code, which JAX runs asynchronously."""

    @functools.wraps(function)
    def ordered(*args: Any, **kwargs: Any) -> Any:
        if tracing():
            raise TypeError(f"{function.__name__} can't be compiled: call it outside jax.jit")
        jax.effects_barrier()
        return function(*args, **kwargs)

    return cast(F, ordered)


@contextlib.contextmanager
def recoverable() -> Iterator[None]:
    """Wait for compiled code on exit, and keep JAX usable after a failed collective."""
    # A failed callback fails all later ones through JAX's ordering token, and no public function resets that.
    from jax._src.dispatch import runtime_tokens

    logger = logging.getLogger("jax._src.callback")
    logger.addFilter(_unexpected)
    try:
        with _callback.unwrapped():
            try:
                yield
            finally:
                jax.effects_barrier()
    finally:
        runtime_tokens.clear()
        logger.removeFilter(_unexpected)


def _unexpected(record: logging.LogRecord) -> bool:
    return not (record.exc_info and isinstance(record.exc_info[1], HorovodInternalError))
