"""A gang that restarts once, and reports what it sees of its process. Rank 1 dies once both ranks have warm processes."""

import json
import os
import signal
import sys
import time

import library  # the test installs it

os.environ["SETTING"] = "set"

import configured  # noqa: E402

rank, restarts = int(os.environ["RANK"]), int(os.environ["TORCHELASTIC_RESTART_COUNT"])
with open(f"ran {rank}", "a") as log:
    print(restarts, file=log)
descriptors = [fd for fd in range(20) if os.path.exists(f"/proc/self/fd/{fd}")]
process = [sys.argv, sys.path, sorted(globals()), __name__, __file__, descriptors, sorted(os.environ), configured.setting, library.rank]
print("seen", json.dumps([rank, restarts, library.restarts, library.was_early, os.environ["GORUN_MEMBER"], process]))
open(f"reported {rank} {restarts}", "w").close()


def await_file(name):
    while not os.path.exists(name):
        time.sleep(0.02)


if restarts == 0:
    for name in ["reported 0 0", "warm 0", "warm 1"]:
        await_file(name)
    if rank == 1:
        os.kill(os.getpid(), signal.SIGKILL)
    signal.pause()
elif rank == 0:
    await_file("reported 1 1")
    raise ValueError(sys.stdin.read())
