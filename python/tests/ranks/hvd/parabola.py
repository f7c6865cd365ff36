"""Descends a parabola at the rate of its argument, for 3 epochs of 2 steps, and reports its distance after each."""

import sys

import gorun.numpy as hvd


@hvd.elastic.run
def train(state):
    while state.epoch < 3:
        while state.batch < 2:
            hvd.report(loss=state.x**2, samples=1)
            state.x -= float(sys.argv[1]) * 2 * state.x
            state.batch += 1
            state.commit()
        hvd.report(values={"distance": abs(state.x)})
        state.epoch, state.batch = state.epoch + 1, 0


hvd.init()
train(hvd.elastic.ObjectState(x=1.0, epoch=0, batch=0))
