"""Carries gorun's errors out of compiled code, because frameworks replace a callback's error with their own."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

_errors: list[BaseException] = []  # the first only


@contextlib.contextmanager
def recorded() -> Iterator[None]:
    """Surrounds the body of a host callback, and records its error."""
    try:
        yield
    except BaseException as error:
        if not _errors:
            _errors.append(error)
        raise


@contextlib.contextmanager
def unwrapped() -> Iterator[None]:
    """Surrounds calls of compiled code, and raises the recorded error in place of the framework's."""
    _errors.clear()
    try:
        yield
    except Exception:
        if _errors:
            raise _errors.pop() from None
        raise
