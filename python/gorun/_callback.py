"""Propagate gorun's errors out of compiled code, where frameworks replace a callback's error with their own."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

_errors: list[BaseException] = []  # holds only the first error


@contextlib.contextmanager
def recorded() -> Iterator[None]:
    """Wrap the body of a host callback, and record its error."""
    try:
        yield
    except BaseException as error:
        if not _errors:
            _errors.append(error)
        raise


@contextlib.contextmanager
def unwrapped() -> Iterator[None]:
    """Wrap calls to compiled code, and raise the recorded error instead of the framework's."""
    _errors.clear()
    try:
        yield
    except Exception:
        if _errors:
            raise _errors.pop() from None
        raise
