"""Identify the caller of an operation by inspecting the stack.

The caller determines which thread runs the operation, and torch's options don't provide that information.
"""

from __future__ import annotations

import sys
from types import FrameType
from typing import Any

import torch.distributed as dist

# Newer versions of torch state in the options whether the caller waits, and keep a Work alive themselves.
OLDER_TORCH = not hasattr(dist.AllreduceOptions, "asyncOp")

_C10D = vars(dist.distributed_c10d)
_BACKWARD = {("torch.autograd", "backward"), ("torch.autograd.graph", "_engine_run_backward")}
_BETWEEN = {"gorun.distributed", "gorun._backend.routing", "torch._dynamo.eval_frame"}


def caller() -> FrameType | None:
    """Return the frame that called the process group, or None on one of torch's C++ threads."""
    frame = sys._getframe(1).f_back
    while frame is not None and frame.f_globals.get("__name__") in _BETWEEN:
        frame = frame.f_back
    return frame


def only_waits(frame: FrameType | None, opts: Any) -> bool:
    """Return whether the caller is a torch.distributed function called without ``async_op``.

    Only then may the operation block its thread. Any other caller may still have work to do that a peer is waiting for.
    """
    return frame is not None and frame.f_globals is _C10D and (frame.f_locals.get("async_op") if OLDER_TORCH else getattr(opts, "asyncOp", True)) is False


def is_backward(frame: FrameType | None) -> bool:
    """Return whether the caller is C++ code in a backward pass, such as the DistributedDataParallel reducer."""
    return frame is not None and (frame.f_globals.get("__name__"), frame.f_code.co_name) in _BACKWARD


def is_join(frame: FrameType | None) -> bool:
    """Return whether the caller is torch's Join.

    Join passes the Work to C++, which neither keeps a Python Work alive nor reads its result.
    """
    while frame is not None and frame.f_code.co_name in ("all_reduce", "wrapper"):
        frame = frame.f_back
    return frame is not None and frame.f_code.co_name == "notify_join_context"


def is_reducer(frame: FrameType | None) -> bool:
    """Return whether the caller may be DistributedDataParallel's C++ code, which also runs hooks outside the backward pass."""
    return frame is None or is_backward(frame) or frame.f_globals.get("__name__") == "torch.nn.parallel.distributed"
