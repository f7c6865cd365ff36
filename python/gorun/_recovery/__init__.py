"""Recovery from the loss of a rank for torch.distributed scripts, without restarting the other ranks.

A script starts like any other, and joins its job at the training call. From then on:

    after each step    every rank takes a snapshot, and sends its private part to other ranks (replicas)
    a rank is lost     collectives raise, and the training loop catches the error (trainer, lightning, loops)
    a spare steps in   it takes the lost rank's number, and runs the script's setup code alone (setup)
    all ranks meet     they reconnect their process groups (connections), and load the last snapshot (session)
"""

from __future__ import annotations

import importlib
import os
import sys

from gorun._imports import after_import

_LIGHTNING = ("lightning.pytorch", "pytorch_lightning")


def requested() -> bool:
    """Return whether this process should join its job at the script's training call."""
    environ, processes = os.environ, sys.modules.get("multiprocessing")
    if "GORUN_JOB" not in environ or environ.get("GORUN_GANG") == "true" or "gorun._rank.names" in sys.modules:
        return False  # a program that imports the Horovod API joins through that API
    if processes and processes.parent_process() or environ.get("TORCHELASTIC_RUN_ID") != environ.get("GORUN_TORCH_RUN_ID"):
        return False  # a child process of a rank is not a rank of the job
    return "gorun.recovery" in sys.modules or bool(environ.get("GORUN_BACKEND"))


def expected() -> bool:
    """Return whether the script that is now creating its default process group will make a training call."""
    if not requested():
        return False
    if "gorun.recovery" in sys.modules or "transformers.training_args" in sys.modules:
        return True
    return any(f"{package}.trainer.trainer" in sys.modules for package in _LIGHTNING)


def prepare() -> None:
    """Hook into torch, before the script creates its default process group."""
    from gorun._backend import counting
    from gorun._recovery import parallel
    from gorun._recovery.connections import connections

    connections.prepare()
    parallel.prepare()
    counting.start()


def install() -> None:
    """Hook into the training calls of Trainer and Lightning, once the script has imported them."""
    if not os.environ.get("GORUN_BACKEND"):
        return
    after_import("transformers.trainer", lambda module: importlib.import_module("gorun._recovery.trainer").install(module))
    for package in _LIGHTNING:
        after_import(f"{package}.trainer.trainer", lambda module: importlib.import_module("gorun._recovery.lightning").install(module))
