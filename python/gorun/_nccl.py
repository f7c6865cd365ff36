"""Which tensors go to torch's NCCL, and not through the host's memory. torch is not imported here."""

from __future__ import annotations

import os
import sys
from datetime import timedelta
from typing import Any

DEVICE = "cuda"

_FALSE = ("0", "f", "false")  # as the library reads them


def usable() -> bool:
    """Tells whether torch has a NCCL that can be aborted, as from 2.6 on, and nothing speaks against it. gorun doesn't encrypt NCCL's traffic."""
    if os.environ.get("GORUN_ALGORITHM"):  # NCCL would choose its own
        return False
    backend = getattr(sys.modules.get("torch.distributed"), "ProcessGroupNCCL", None)
    wanted, encrypted = (os.environ.get(name) or default for name, default in (("GORUN_NCCL", "1"), ("GORUN_ENCRYPT", "0")))
    return hasattr(backend, "abort") and wanted.lower() not in _FALSE and encrypted.lower() in _FALSE


def connect(store: Any, rank: int, size: int, timeout: timedelta, device: Any) -> Any:
    """Returns torch's NCCL backend for tensors of ``device``."""
    backend = sys.modules["torch.distributed"].ProcessGroupNCCL
    options = backend.Options()
    options._timeout = timeout
    try:
        return backend(store, rank, size, options, device)
    except TypeError:  # the class of older torch takes its device from the first tensor
        return backend(store, rank, size, options)


def takes(x: Any) -> bool:
    """Tells whether ``x`` is a dense tensor for NCCL."""
    torch = sys.modules.get("torch")
    return torch is not None and isinstance(x, torch.Tensor) and x.device.type == DEVICE and not x.is_sparse and usable()


def gpu_of(t: Any) -> str:
    """Returns what tells a tensor's GPU from all others of the job."""
    return str(sys.modules["torch"].cuda.get_device_properties(t.device).uuid)


def settle(device: Any) -> None:
    """Waits for this thread's stream, so that other threads see what it has written."""
    if device.type == "cuda":
        sys.modules["torch"].cuda.current_stream(device).synchronize()
