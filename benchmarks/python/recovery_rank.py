"""The program that recovery.py starts: it trains a 2.1 MB perceptron, and its last rank kills itself once."""

import os
import pathlib
import signal
import sys
import time


def main(processes: int) -> None:
    began = time.monotonic()
    import torch
    from torch import nn

    import gorun.torch as hvd

    hvd.init()
    model = nn.Sequential(nn.Linear(784, 512), nn.ReLU(), nn.Linear(512, 256), nn.ReLU(), nn.Linear(256, 10))
    optimizer = hvd.DistributedOptimizer(torch.optim.SGD(model.parameters(), 0.01, 0.9))
    images, labels = torch.randn(32, 784), torch.randint(10, (32,))
    here = pathlib.Path()
    (here / f"ready-{os.getpid()}").write_text(str(time.monotonic() - began))

    @hvd.elastic.run
    def train(state: hvd.elastic.TorchState) -> None:
        recovers, steady = (here / "killed").exists(), 0
        while True:
            optimizer.zero_grad()
            nn.functional.cross_entropy(model(images), labels).backward()
            optimizer.step()
            state.batch += 1
            if recovers:
                (here / f"stepped-{hvd.rank()}").write_text(str(time.monotonic()))
                return
            steady += len(list(here.glob("ready-*"))) == processes  # spares too
            if steady == 30 and hvd.rank() == hvd.size() - 1:
                (here / "killed").write_text(str(time.monotonic()))
                os.kill(os.getpid(), signal.SIGKILL)

    train(hvd.elastic.TorchState(model, optimizer, batch=0))


main(int(sys.argv[1]))
