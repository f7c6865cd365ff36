"""Record operations in torch.profiler."""

from __future__ import annotations

from typing import Callable

import torch

from gorun._backend.work import Work

profiling: Callable[[], bool] = torch.autograd._profiler_enabled


def profiled(name: str, begin: Callable[[], Work]) -> Work:
    """Start an operation, and record a profiler event that lasts until it completes."""
    with torch.autograd.profiler.record_function("gorun:" + name) as event:
        work = begin()
        if not work.is_completed():
            ended = torch.futures.Future()
            event._call_end_callbacks_on_future(ended)
            work.complete_with(ended)
    return work
