"""A warm process: import a script's libraries now, and run the script when the launcher restarts all ranks.

The launcher starts one for each rank, and launcher/process/warm.go describes the protocol. The process has the rank's
environment, except for the late variables, such as the restart count, which arrive with the order to run.
"""

from __future__ import annotations

import os
import pathlib
import runpy
import select
import sys
import threading
from collections.abc import Sequence
from importlib.machinery import PathFinder, SourceFileLoader
from types import ModuleType, TracebackType
from typing import Any, NoReturn

from gorun._standby import environ, modules
from gorun._standby.leading import LeadingImports

_ORDERS, _READY = 4, 5
_UNUSED = 75  # the exit status of a process that doesn't become a rank
# Scripts with these imports usually recover in process. The launcher then ends this process when they begin to train.
_RECOVERING = ("Trainer", "lightning", "lightning.pytorch", "horovod.torch", "gorun.torch", "gorun.keras", "gorun.jax", "gorun.numpy")
_JOIN_SECONDS = 120


def main() -> None:
    """Run as ``python -c ... LATE_VARIABLES (SCRIPT | -m MODULE) ARGUMENTS``."""
    for fd in (_ORDERS, _READY):
        os.set_inheritable(fd, False)
    order = _Order()
    late, *words = sys.argv[1:]
    path, module = ("", words.pop(1)) if words[0] == "-m" else (os.path.join(os.getcwd(), words[0]), "")
    sys.argv[:] = words
    if not sys.flags.isolated and not getattr(sys.flags, "safe_path", False):
        sys.path.insert(0, os.path.dirname(os.path.realpath(path)) if path else os.getcwd())
    leading = LeadingImports(path=path, module=module)
    guard = _OwnModules(sys.path[0], order)
    if leading.only_standard or any(guard.has(name) for name in list(sys.modules) if "." not in name and name != "__main__"):
        os._exit(_UNUSED)  # there is nothing to gain, or the script replaces a module that this process has imported
    if any(name.endswith(_RECOVERING) for library, names in leading.imports for name in (library, *names)):
        order.has_arrived(_JOIN_SECONDS)
    environ.withhold(order.wait, names=tuple(late.split(",")))
    os.write(_READY, b"1")
    os.close(_READY)
    sys.meta_path.insert(sys.meta_path.index(PathFinder), guard)
    try:
        _import(leading, order)
    except BaseException:  # the script gets to see the error itself
        if not order.has_arrived():
            os._exit(_UNUSED)
        order.start_cold()
    os.environ.get(late.partition(",")[0])  # waits for the order, and ends the withholding
    order.wait()
    sys.meta_path.remove(guard)
    if leading.changed():
        order.start_cold()
    _run(path, module)


class _Order:
    """The launcher's order to run the script."""

    def __init__(self) -> None:
        # The last word of /proc/self/cmdline is empty.
        words, count = pathlib.Path("/proc/self/cmdline").read_bytes().split(b"\0")[:-1], len(sys.argv)
        self._cold_command = words[: -count - 1] + words[-count + 2 :]
        self._environment = dict(os.environb)
        self._lock = threading.Lock()
        self._received = False

    def has_arrived(self, within_seconds: float = 0) -> bool:
        return self._received or bool(select.select([_ORDERS], [], [], within_seconds)[0])

    def wait(self) -> None:
        """Wait for the order, and set the late variables."""
        with self._lock:
            if self._received:
                return
            with open(_ORDERS, "rb") as pipe:
                text = pipe.read()
            if not text:  # the launcher is gone
                os._exit(_UNUSED)
            self._received = True
        for variable in text.split(b"\0"):
            name, _, value = variable.partition(b"=")
            self._environment[name] = value
            os.environ[os.fsdecode(name)] = os.fsdecode(value)

    def start_cold(self) -> NoReturn:
        """Replace this process with a new interpreter that runs the script."""
        self.wait()
        os.execve(sys.executable, self._cold_command, self._environment)


class _OwnModules:
    """A module finder that waits for the order if a library imports a module from the script's directory."""

    def __init__(self, directory: str, order: _Order) -> None:
        self._directory, self._order = directory, order

    def has(self, name: str) -> bool:
        spec = PathFinder.find_spec(name, [self._directory])
        return bool(spec and spec.origin)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> None:
        if path is None and self.has(name):
            self._order.wait()


def _import(leading: LeadingImports, order: _Order) -> None:
    for module, names in leading.imports:
        if order.has_arrived():
            return
        __import__(module, fromlist=names)
    # The script imports these modules later, so they must see any variable that it has set by then.
    if not order.has_arrived() and not leading.sets_variables():
        modules.preload()


def _run(path: str, module: str) -> None:
    """Run the script in ``__main__``, as the interpreter does."""
    try:
        if module:
            runpy._run_module_as_main(module)  # type: ignore[attr-defined]
        else:
            names = vars(sys.modules["__main__"])
            names.update(__file__=path, __cached__=None, __loader__=SourceFileLoader("__main__", path))
            exec(compile(pathlib.Path(path).read_bytes(), path, "exec", dont_inherit=True), names)
    except BaseException as error:
        _report_only(error.__traceback__ and error.__traceback__.tb_next)
        raise


def _report_only(frames: TracebackType | None) -> None:
    """Leave this module's frames out of the traceback that the interpreter is about to print."""
    hook = sys.excepthook

    def report(kind: type[BaseException], error: BaseException, _: TracebackType | None) -> Any:
        return hook(kind, error.with_traceback(frames), frames)

    sys.excepthook = report
