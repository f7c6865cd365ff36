"""A DDP loop over epochs and batches, with gradient accumulation, evaluation and an auto-resume of its own."""

import os
import sys

import kills
import torch
import torch.distributed as dist
from torch.utils.data import DataLoader, DistributedSampler

from gorun import recovery


def main():
    dist.init_process_group("gloo")
    kills.started()
    torch.manual_seed(dist.get_rank())
    directory = [f"run-{os.getpid()}"]
    dist.broadcast_object_list(directory)
    model = torch.nn.parallel.DistributedDataParallel(kills.network(), bucket_cap_mb=1)
    optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
    scaler = torch.amp.GradScaler("cpu", growth_interval=3)
    data = kills.Noisy(32 * dist.get_world_size())
    sampler = DistributedSampler(data)
    loader = DataLoader(data, 4, sampler=sampler, num_workers=int(sys.argv[1]))
    first = max(int(name[6:]) + 1 for name in ["epoch--1", *os.listdir()] if name.startswith("epoch-"))
    history, batches = [], 0
    for epoch in recovery.steps(range(first, 3), model):
        with recovery.attempt():
            sampler.set_epoch(epoch)
            total = torch.zeros(1)
            model.train()
            for i, (x, y) in recovery.steps(enumerate(loader)):
                kills.moment("forward", batches)
                loss = torch.nn.functional.cross_entropy(model(x), y)
                scaler.scale(loss).backward()
                total += loss.detach()
                if i % 2 == 1:
                    scaler.unscale_(optimizer)
                    scaler.step(optimizer)
                    kills.moment("optimizer", batches)
                    scaler.update()
                    optimizer.zero_grad()
                batches += 1
            scheduler.step()
            model.eval()
            with torch.no_grad():
                total += model(data[0][0][None]).sum()
            kills.moment("evaluation", epoch)
            dist.all_reduce(total)
            history.append(total.item())
            recovery.report(total=total)
            open(f"epoch-{epoch}", "w").close()
    directories = [None] * dist.get_world_size()
    dist.all_gather_object(directories, directory)
    kills.result(model, batches, history, scaler.get_scale(), directories.count(directory))


main()
