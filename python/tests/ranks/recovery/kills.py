"""Kill ranks at chosen moments, and print what the tests compare."""

import hashlib
import os
import pathlib
import signal

import torch


def moment(name, step):
    """Kill this process, once, if KILLS has RANK:NAME:STEP. Rank TOGETHER dies with it. RAISES raises instead, every time.

    KILLS_LAUNCHER has the same format, and kills gorun.
    """
    now = f"{os.environ['RANK']}:{name}:{step}"
    if now in os.environ.get("RAISES", "").split():
        raise ValueError("the labels are wrong")
    if now == os.environ.get("KILLS_LAUNCHER"):
        os.kill(os.getppid(), signal.SIGKILL)
    if now in os.environ.get("KILLS", "").split() and not pathlib.Path(now).exists():
        pathlib.Path(now).touch()
        if other := os.environ.get("TOGETHER"):
            os.kill(int(pathlib.Path(f"pid-{other}").read_text()), signal.SIGKILL)
        os.kill(os.getpid(), signal.SIGKILL)


def started():
    if any(map(os.path.exists, os.environ.get("KILLS", "").split())):  # a replacement may have more CPUs than the lost rank
        torch.set_num_threads(torch.get_num_threads() + 1)
    pathlib.Path(f"pid-{os.environ['RANK']}").write_text(str(os.getpid()))
    print("setup of rank", os.environ["RANK"])


def result(model, *more):
    """Print a digest of this rank's weights and random state, its number of threads, and other values."""
    digest = hashlib.sha256(torch.get_rng_state().numpy().tobytes())
    for t in model.state_dict().values():
        digest.update((t.to_local() if hasattr(t, "to_local") else t).float().numpy().tobytes())
    print("result of rank", os.environ["RANK"], digest.hexdigest()[:16], torch.get_num_threads(), *more)


class Noisy(torch.utils.data.Dataset):
    """Samples with random augmentation."""

    def __init__(self, size):
        self.x = torch.randn(size, 16, generator=torch.Generator().manual_seed(1))

    def __len__(self):
        return len(self.x)

    def __getitem__(self, i):
        return self.x[i] + 0.1 * torch.randn(16), self.x[i, :4].argmax()


def network():
    nn = torch.nn
    return nn.Sequential(nn.Linear(16, 600), nn.BatchNorm1d(600), nn.ReLU(), nn.Dropout(0.2), nn.Linear(600, 600), nn.ReLU(), nn.Linear(600, 4))
