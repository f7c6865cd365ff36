"""Runs cases on this rank, and writes their outcomes: main.py FOLDER MODULE.CASE..."""

from __future__ import annotations

import faulthandler
import gc
import importlib
import json
import os
import signal
import sys
import traceback
import unittest
from datetime import timedelta

import torch
import torch.distributed as dist
from checks import FOLDER

if torch.__version__ < "2.5":  # newer torch has to find the backend by itself
    import gorun  # noqa: F401

CASE = timedelta(seconds=400)  # a rank without a part in a case waits for all of it


def main() -> None:
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background jobs ignore it
    gc.freeze()  # or each forked interpreter walks through all of torch at its end
    outcomes = {}
    for case in sys.argv[2:]:
        module, name = case.split(".")
        if module != "endings":  # those fork, so the library must not be loaded yet
            faulthandler.dump_traceback_later(CASE.total_seconds(), exit=True)
            if not dist.is_initialized():
                dist.init_process_group("gorun", timeout=CASE)
        try:
            getattr(importlib.import_module(module), name)()
            outcomes[case] = "passed"
        except unittest.SkipTest as reason:
            outcomes[case] = f"skipped: {reason}"
        except Exception:
            outcomes[case] = f"rank {os.environ['RANK']}: {traceback.format_exc()}"
        (FOLDER / f"outcomes-{os.environ['RANK']}").write_text(json.dumps(outcomes))
        if dist.is_initialized():
            dist.barrier()


if __name__ == "__main__":
    main()
