"""Adds up the numbers of its steps. Arguments are STEP=STATEMENT: rank 0 runs each once a job, before that step."""

import os
import pathlib
import signal  # noqa: F401 - for the statements
import sys

import numpy as np

import gorun.numpy as hvd

PLAN = dict(argument.split("=", 1) for argument in sys.argv[1:])


def happen(when):
    done = pathlib.Path(f"done-{when}")
    if hvd.rank() == 0 and when in PLAN and not done.exists():
        done.touch()
        exec(PLAN[when])


def train(state):
    print("begins", state.step, "of", hvd.size(), "pid", os.getpid())
    while state.step < int(PLAN.get("steps", 10)):
        happen(str(state.step))
        state.total += hvd.allreduce(np.full(3, state.step), op=hvd.Max)
        state.step += 1
        hvd.report(loss=hvd.rank(), samples=1 + 2 * hvd.rank())
        state.commit()


hvd.init()
state = hvd.elastic.ObjectState(step=0, total=np.full(3, hvd.rank()))
state.register_reset_callbacks([lambda: print("is reset in pid", os.getpid())])
if "early" in PLAN:
    exec(PLAN["early"])
(train if "plain" in PLAN else hvd.elastic.run(train))(state)
happen("after")
print("total", *hvd.allreduce(state.total))
