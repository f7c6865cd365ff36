"""A torch.distributed job on two ranks, of which rank 1 runs behind a wrapper that has its own descriptor 3."""

import os
import sys
import time
from datetime import timedelta

from gorun._standby import environ

rank = int(os.environ["RANK"])
if rank == 1:
    os.dup2(os.open("log", os.O_WRONLY | os.O_CREAT), 3)

looked_up = []
environ.withhold(lambda: looked_up.append(True), ["GORUN_MEMBER", "GORUN_TORCH_PORT", "MASTER_PORT", "TORCHELASTIC_RESTART_COUNT"])

import torch  # noqa: E402
import torch.distributed as dist  # noqa: E402

assert not looked_up, "a warm process would wait for the restart in the middle of its imports"


def hang():
    while not os.path.exists("named"):
        time.sleep(0.05)


for turn, backend in enumerate(["gorun", "gloo", "gorun", "gloo"]):
    if turn:
        dist.destroy_process_group()
    dist.init_process_group(backend, timeout=timedelta(minutes=2))
    t = torch.ones(1)
    dist.all_reduce(t)
    assert t == 2

store = dist.distributed_c10d._get_default_store()
if rank == 0:
    store.set("pid", str(os.getpid()))
    dist.barrier()
    sys.exit()
os.write(3, b"its own")
hang()
dist.barrier()
pid = int(store.get("pid"))
while os.path.exists(f"/proc/{pid}"):
    time.sleep(0.05)
print("after rank 0:", store.add("counter", 7))
