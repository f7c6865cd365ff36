"""Who has begun an operation. That decides which thread runs it, and torch's options don't tell."""

from __future__ import annotations

import sys
from types import FrameType
from typing import Any

import torch.distributed as dist

# Newer torch says in the options whether the caller waits, and keeps a Work alive by itself.
OLDER_TORCH = not hasattr(dist.AllreduceOptions, "asyncOp")

_C10D = vars(dist.distributed_c10d)
_BACKWARD = {("torch.autograd", "backward"), ("torch.autograd.graph", "_engine_run_backward")}
_BETWEEN = {"gorun.distributed", "gorun._backend.routing", "torch._dynamo.eval_frame"}


def caller() -> FrameType | None:
    """Returns the frame that has called the process group. A thread of torch's C++ has none."""
    frame = sys._getframe(1).f_back
    while frame is not None and frame.f_globals.get("__name__") in _BETWEEN:
        frame = frame.f_back
    return frame


def only_waits(frame: FrameType | None, opts: Any) -> bool:
    """Tells whether the caller is a function of torch.distributed without ``async_op``.

    Only then may the operation block its thread. Any other caller may first have to do what a peer waits for.
    """
    return frame is not None and frame.f_globals is _C10D and (frame.f_locals.get("async_op") if OLDER_TORCH else getattr(opts, "asyncOp", True)) is False


def is_backward(frame: FrameType | None) -> bool:
    """Tells whether the caller is C++ within a backward pass, such as the reducer of DistributedDataParallel."""
    return frame is not None and (frame.f_globals.get("__name__"), frame.f_code.co_name) in _BACKWARD


def is_join(frame: FrameType | None) -> bool:
    """Tells whether the caller is torch's Join. It passes the Work to C++, which neither keeps a Python Work alive nor reads its result."""
    while frame is not None and frame.f_code.co_name in ("all_reduce", "wrapper"):
        frame = frame.f_back
    return frame is not None and frame.f_code.co_name == "notify_join_context"


def is_reducer(frame: FrameType | None) -> bool:
    """Tells whether the caller may be the C++ of DistributedDataParallel, which also runs hooks outside the backward pass."""
    return frame is None or is_backward(frame) or frame.f_globals.get("__name__") == "torch.nn.parallel.distributed"
