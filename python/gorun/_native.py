"""Load the Go shared library."""

from __future__ import annotations

import ctypes
import functools
import pathlib
import platform


@functools.cache
def load() -> ctypes.CDLL:
    """Return the library, which is loaded once and never unloaded. On failure, raise ImportError with advice."""
    path = pathlib.Path(__file__).with_name("libgorun.so")
    try:
        return ctypes.CDLL(str(path))
    except OSError as error:
        advice = remedy(platform.system(), platform.machine(), platform.libc_ver()[0], path.exists())
        raise ImportError(f"gorun's library can't be loaded: {error}: {advice}", path=str(path)) from None


def remedy(system: str, machine: str, libc: str, exists: bool) -> str:
    """Return advice for when the library fails to load."""
    if system != "Linux":
        return f"the wheels are for Linux, and this is {system}: use a Linux container or virtual machine"
    if libc != "glibc":
        # Go's shared libraries use a kind of thread-local storage that musl's dlopen rejects.
        return "it needs glibc, and this Python uses another C library, such as Alpine's musl: use an image with glibc, such as python:3-slim"
    if not exists:
        return "install a wheel from `make wheel`, or run `make python` in gorun's source"
    return f"install the wheel for {machine}, or build one on this machine with `make wheel`"
