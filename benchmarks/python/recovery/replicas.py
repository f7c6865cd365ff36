"""The loop of loop.py under torchft, whose lighthouse waits MS milliseconds for a late replica: replicas.py N MS."""

import os
import subprocess
import sys

import probe
import torch
import torchft
from model import GPT, batch
from torchft.coordination import LighthouseServer

if "REPLICA" not in os.environ:
    lighthouse = LighthouseServer(bind="127.0.0.1:0", min_replicas=1, join_timeout_ms=int(sys.argv[2]))
    address = "http://127.0.0.1:" + lighthouse.address().rpartition(":")[2]
    environments = [{**os.environ, "REPLICA": str(n), "TORCHFT_LIGHTHOUSE": address, "OMP_NUM_THREADS": "1"} for n in range(int(sys.argv[1]))]
    sys.exit(max(replica.wait() for replica in [subprocess.Popen([sys.executable, __file__], env=environment) for environment in environments]))

store = torch.distributed.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
model = GPT()
addresses = {"store_addr": "127.0.0.1", "store_port": store.port, "hostname": "127.0.0.1"}
manager = torchft.Manager(torchft.ProcessGroupGloo(), model.load_state_dict, model.state_dict, 1, rank=0, world_size=1, **addresses)
ddp, optimizer = torchft.DistributedDataParallel(manager, model), torchft.Optimizer(manager, torch.optim.AdamW(model.parameters(), 1e-3))
while (step := manager.current_step()) < probe.STEPS:
    probe.enter("forward", step)
    optimizer.zero_grad()
    ddp(batch()).backward()
    optimizer.step()
    if manager.current_step() > step:
        probe.enter("done", step)
