"""Report the ranks that keep other ranks waiting, and where they are in the code.

Each rank has a thread that checks its main thread once per --stall interval. A rank writes to the store only after two
checks without a new operation, so a healthy job causes no traffic.
"""

from __future__ import annotations

import atexit
import contextlib
import itertools
import json
import linecache
import os
import re
import sys
import threading
import time
import traceback
from types import FrameType
from typing import Any

import torch.distributed as dist

_LOOKS = 6  # checks for which a rank waits before it reports other ranks
_SHOWN = 4  # ranks listed per warning
_UNITS = {"h": 3600, "m": 60, "s": 1, "ms": 1e-3}
_LIBRARY = ("torch.", "gorun.", "threading")
_COMMUNICATES = ("torch.distributed.", "torch.autograd", "torch.nn.parallel.", "gorun._backend.")

_running: dict[int, tuple[threading.Event, threading.Thread]] = {}  # by process ID, because a fork has no threads


def start(store: Any, rank: int, size: int) -> None:
    """Monitor this process until it exits or calls ``stop``."""
    seconds = sum(float(n) * _UNITS[unit] for n, unit in re.findall(r"([\d.]+)(ms|h|m|s)", os.environ.get("GORUN_STALL", "")))
    if not seconds:
        return
    over = threading.Event()
    thread = threading.Thread(target=_Watchdog(store, rank, size, seconds).run, args=(over,), name="gorun watchdog", daemon=True)
    thread.start()
    _running[os.getpid()] = over, thread
    atexit.register(stop)  # a thread that returns from C++ during interpreter shutdown aborts the process


def stop() -> None:
    """End this process's watchdog, if it has one."""
    if running := _running.pop(os.getpid(), None):
        over, thread = running
        over.set()
        thread.join(1)


def _begun() -> int:
    """Return the number of operations that this rank has started, in all its groups."""
    total = 0
    for group in list(dist.distributed_c10d._pg_map):
        with contextlib.suppress(RuntimeError, AttributeError):  # not every backend has a counter
            total += group._get_sequence_number_for_group()
    return total


def _frames(frame: FrameType) -> list[tuple[FrameType, int]]:
    """Return a thread's frames and line numbers, innermost first, without those that start a script in a warm process."""
    calls = list(itertools.takewhile(lambda call: call[0].f_globals.get("__name__") != "gorun._standby.restart", traceback.walk_stack(frame)))
    return calls or [(frame, frame.f_lineno)]


def _stack(frame: FrameType) -> str:
    """Return a thread's stack in the format of a traceback."""
    return "".join(traceback.StackSummary.extract(call for call in reversed(_frames(frame))).format())


def _place(frame: FrameType) -> tuple[str, bool]:
    """Return a thread's innermost calls outside torch, and whether it is waiting for other ranks."""
    stack = [(f.f_globals.get("__name__") or "", f.f_code, line or 0) for f, line in _frames(frame)]
    module, code, line = next((call for call in stack if call[0] != "threading"), stack[0])
    communicates = module.startswith(_COMMUNICATES) or module != "threading" and bool(re.search(r"\.wait\(\)", linecache.getline(code.co_filename, line)))
    own = [f"{code.co_filename}:{line} in {code.co_name}" for module, code, line in stack if not module.startswith(_LIBRARY)]
    return ", called from ".join(own[:3]), communicates and not any(call[0].startswith("torch.utils.data") for call in stack)


class _Watchdog:
    def __init__(self, store: Any, rank: int, size: int, seconds: float) -> None:
        self._store, self._rank, self._size, self._seconds = store, rank, size, seconds
        self._main = threading.get_ident()
        self._clock = time.pthread_getcpuclockid(self._main)
        self._named: set[str] = set()  # code locations at which this rank has already warned
        self._published = ""

    def run(self, over: threading.Event) -> None:
        begun, used, quiet, waited = -1, 0.0, 0, 0
        with contextlib.suppress(RuntimeError, OSError, KeyError):  # the store or the main thread is gone
            while not over.wait(self._seconds):
                before, begun, used_before, used = begun, _begun(), used, time.clock_gettime(self._clock)
                where, communicates = _place(sys._current_frames()[self._main])
                quiet = quiet + 1 if begun == before else 0
                waited = waited + 1 if quiet and communicates and used - used_before < self._seconds / 10 else 0
                self._publish(json.dumps([waited >= 2, where, _stack(sys._current_frames()[self._main])]) if quiet >= 2 else "")
                if waited == _LOOKS and where not in self._named:
                    self._named.add(where)
                    self._name_others()

    def _publish(self, state: str) -> None:
        if state != self._published:
            self._published = state
            self._store.set(f"state {self._rank}", state)

    def _name_others(self) -> None:
        # compare_set reads a key without waiting for it.
        states = [json.loads(self._store.compare_set(f"state {rank}", "", "") or '[false, "", ""]') for rank in range(self._size)]
        if any(waits for waits, *_ in states[: self._rank]):  # only the lowest waiting rank prints the warning
            return
        late = [rank for rank, (waits, *_) in enumerate(states) if not waits]
        shown = late or list(range(self._size))
        places = [f"rank {rank}" + (f" at {states[rank][1]}" if states[rank][1] else "") for rank in shown[:_SHOWN]]
        if len(shown) > _SHOWN:
            places.append(f"{len(shown) - _SHOWN} more")
        seconds = f"{_LOOKS * self._seconds:g} s"
        what = f"rank {self._rank} has waited {seconds} for" if late else f"all ranks have waited {seconds} for each other:"
        text = f"gorun: warning: {what} {'; '.join(places)}\n"
        stacks: dict[str, list[int]] = {}
        for rank in shown[:_SHOWN]:
            if states[rank][2]:
                stacks.setdefault(states[rank][2], []).append(rank)
        for stack, ranks in stacks.items():
            text += f"gorun: Python stack of {' and '.join(f'rank {rank}' for rank in ranks)} (most recent call last):\n{stack}"
        print(text, end="", file=sys.stderr, flush=True)
