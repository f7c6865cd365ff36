"""Let run.py observe a training script through files in the working directory."""

from __future__ import annotations

import hashlib
import os
import pathlib
import signal
import time

import torch

STEPS = int(os.environ["STEPS"])
BATCH, LENGTH, WIDTH, LAYERS, VOCABULARY = int(os.environ["BATCH"]), 64, 128, 4, 65
SAVE_EVERY = int(os.environ["SAVE_EVERY"])
BLOCK = int(os.environ.get("BLOCK", "0"))  # if set, every other block of this many steps takes no snapshots

_events = os.open("events", os.O_WRONLY | os.O_APPEND | os.O_CREAT)


def enter(phase: str, step: int) -> None:
    """Record that this rank is entering a phase of a step. Rank 0 kills itself before a step if run.py has asked for that."""
    rank = os.environ.get("REPLICA") or os.environ["RANK"]
    dies = phase == "forward" and rank == "0" and os.path.exists("kill")
    os.write(_events, f"{time.monotonic()} {rank} {os.getpid()} {'killed' if dies else phase} {step}\n".encode())
    if dies:
        os.remove("kill")
        os.kill(os.getpid(), signal.SIGKILL)
    if BLOCK and phase == "done":
        _take_snapshots(step // BLOCK % 2 == 0 or step >= STEPS - 1)


def _take_snapshots(on: bool) -> None:
    from gorun._recovery.session import Session

    Session.snapshot = getattr(Session, "snapshot", Session.commit)
    Session.commit = Session.snapshot if on else lambda *_: None


def finish(model: torch.nn.Module) -> None:
    """Record a digest of this rank's weights."""
    digest = hashlib.sha256()
    for p in model.parameters():
        digest.update((p.to_local() if hasattr(p, "to_local") else p).detach().numpy().tobytes())
    pathlib.Path(f"weights-{os.environ['RANK']}").write_text(digest.hexdigest())
