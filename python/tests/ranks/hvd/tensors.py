"""gorun.torch on two ranks, against gloo and against one process that has the samples of both."""

import copy
import dataclasses
import warnings

import torch
import torch.distributed as dist
from torch import nn
from torch.testing import assert_close

import gorun.torch as hvd
from gorun._rank.job import job

hvd.init()
RANK = hvd.rank()


def perceptron(width=16):
    torch.manual_seed(1)
    return nn.Sequential(nn.Linear(8, width), nn.ReLU(), nn.Linear(width, width), nn.ReLU(), nn.Linear(width, 3))


def batch(step, rank):
    return torch.randn(4, 8, generator=torch.Generator().manual_seed(2 * step + rank))


def distributed(model, **kwargs):
    return hvd.DistributedOptimizer(torch.optim.SGD(model.parameters(), 0.1, 0.9), model.named_parameters(), **kwargs)


def like_gloo():
    dist.init_process_group("gloo")
    ours, theirs = perceptron(), nn.parallel.DistributedDataParallel(perceptron())
    optimizers = distributed(ours), torch.optim.SGD(theirs.parameters(), 0.1, 0.9)
    for step in range(200):
        losses = [(model(batch(step, RANK)) - batch(step, RANK)[:, :3]).square().mean() for model in (ours, theirs)]
        assert losses[0] == losses[1], f"step {step}: {losses}"
        for loss, optimizer in zip(losses, optimizers):
            optimizer.zero_grad(set_to_none=step % 2 == 0)
            loss.backward()
            optimizer.step()
    dist.destroy_process_group()


def compare(model, loss, passes=1, tolerance=1e-5, **kwargs):
    """Wants the gradients of three steps to be the mean of both ranks' when backward returns."""
    alone, optimizer = copy.deepcopy(model), distributed(model, **kwargs)
    for step in range(3):
        alone.load_state_dict(model.state_dict())
        alone.zero_grad(set_to_none=True)
        optimizer.zero_grad(set_to_none=True)
        for part in range(step * passes, (step + 1) * passes):
            loss(model, batch(part, RANK), RANK).backward()
            (sum(loss(alone, batch(part, r), r) for r in range(2)) / 2).backward()
        for p, want in zip(model.parameters(), alone.parameters()):
            assert p.grad.is_sparse == (want.grad.is_sparse and not kwargs.get("sparse_as_dense"))
            assert_close(p.grad.to_dense(), want.grad.to_dense(), atol=tolerance, rtol=tolerance)
        optimizer.step()


def mean(model, x, _):
    return model(x).mean()


def unused(model, x, rank):
    return model[: 5 if rank else 1](x).mean()


def gradients():
    compare(perceptron(), unused)
    compare(perceptron(), mean, passes=3, backward_passes_per_step=3)
    compare(perceptron(), mean, passes=2)
    compare(perceptron(), mean, tolerance=1e-3, compression=hvd.Compression.fp16, gradient_predivide_factor=2)
    compare(perceptron(), torch.autocast("cpu", dtype=torch.bfloat16)(mean))
    compare(nn.Conv2d(2, 3, 2).to(memory_format=torch.channels_last), lambda model, x, _: model(x.view(4, 2, 2, 2)).mean())
    for dense in (False, True):
        compare(nn.Embedding(9, 2, sparse=True), lambda model, x, _: model(x.argmax(1)).square().mean(), sparse_as_dense=dense)


def behind_the_backward_pass():
    """Buckets start early only where the job has other hosts."""
    place = job.place
    job._place = dataclasses.replace(place, local_size=1)
    compare(perceptron(1030), unused)
    assert bool(job.team()._thread) == (RANK == 1)  # rank 0 has not used the last layers
    job._place = place


def without_gradients():
    """Steps of a process set, which others know nothing of, and of a table that nobody has used."""
    hvd.DistributedOptimizer(torch.optim.SparseAdam(nn.Embedding(9, 2, sparse=True).parameters())).step()
    distributed(perceptron(), process_set=hvd.add_process_set([1])).step()
    hvd.barrier()


def scheduled():
    optimizer = torch.optim.SGD(perceptron().parameters(), 1.0)
    scheduler = torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        hvd.DistributedOptimizer(optimizer).step()
        scheduler.step()
    optimizer.param_groups[0]["lr"] += RANK
    hvd.broadcast_optimizer_state(optimizer, 1)
    assert optimizer.param_groups[0]["lr"] == 1.5


def batch_norm():
    torch.manual_seed(2)
    whole, weights = (100 + torch.randn(5, 3, 4).double()).requires_grad_(), torch.randn(5, 3, 4)
    rows = slice(2, 5) if RANK else slice(2)
    own, ours, theirs = whole[rows].detach().requires_grad_(), hvd.SyncBatchNorm(3).double(), nn.BatchNorm1d(3).double()
    got, want = ours(own), theirs(whole)
    (got * weights[rows]).sum().backward()
    (want * weights).sum().backward()
    assert_close([got, own.grad, ours.state_dict()], [want[rows], whole.grad[rows], theirs.state_dict()])


def differentiated():
    for collective, want in [
        (hvd.allreduce, [2, 2]),
        (hvd.allgather, [2, 2]),
        (hvd.alltoall, [1, 3]),
        (hvd.reducescatter, [1, 3]),
        (lambda x: hvd.broadcast(x, 1), [2 * RANK] * 2),
    ]:
        x = torch.ones(2, requires_grad=True)
        (collective(x) * (1 + 2 * RANK)).sum().backward()
        assert x.grad.tolist() == want, (collective, x.grad)


def views():
    x = torch.full((2, 3), float(RANK), dtype=torch.bfloat16)
    hvd.allreduce_(x[:, 0])
    assert x.tolist() == [[0.5, RANK, RANK]] * 2
    assert hvd.allreduce(torch.tensor([RANK == 0, False]), op=hvd.Sum).tolist() == [True, False]


def grouped_and_started():
    """Each form of an operation gives what the plain one gives."""
    xs = [torch.arange(4.0) + RANK, torch.ones(2, 2) * RANK]
    for name, args in {"allreduce": (), "allgather": (), "reducescatter": (), "alltoall": (), "broadcast": (1,)}.items():
        want = [getattr(hvd, name)(x, *args) for x in xs]
        for mark in ("", "_") if name in ("allreduce", "broadcast") else ("",):
            assert_close([getattr(hvd, name + mark)(x.clone(), *args) for x in xs], want)
            assert_close([hvd.synchronize(getattr(hvd, f"{name}_async{mark}")(x.clone(), *args)) for x in xs], want)
            if name not in ("alltoall", "broadcast"):
                assert_close(getattr(hvd, f"grouped_{name}{mark}")([x.clone() for x in xs]), want)
                assert_close(hvd.synchronize(getattr(hvd, f"grouped_{name}_async{mark}")([x.clone() for x in xs])), want)
    assert (hvd.size(), hvd.local_rank(), hvd.local_size(), hvd.cross_rank(), hvd.cross_size()) == (2, RANK, 2, 0, 1)


def uneven():
    model = nn.Linear(1, 1, bias=False)
    optimizer, seen = distributed(model), []
    for _ in range(1 + 2 * RANK):
        optimizer.zero_grad()
        model(torch.ones(1)).backward()
        optimizer.step()
        seen.append(float(model.weight.grad))
    assert hvd.join() == 1 and seen == [1, 0.5, 0.5][: len(seen)]


def other_models():
    try:
        distributed(perceptron(16 + RANK)).step()
    except hvd.MismatchError as error:
        assert "rank 0 trains 0.weight float32[16, 8], rank 1 0.weight float32[17, 8]" in str(error), error
    else:
        raise AssertionError("different models were trained")


def sampler():
    """Plays all ranks of a job that is resized twice in an epoch."""
    place, saved, seen = job.place, {"epoch": 3, "processed_num": 0}, []
    for size, steps in ((2, 3), (5, 2), (3, 100)):
        samplers, counts = [hvd.elastic.ElasticSampler(range(107)) for _ in range(size)], set()
        for rank, dealer in enumerate(samplers):
            job._place = dataclasses.replace(place, rank=rank, size=size)
            dealer.load_state_dict(saved)
            dealer.set_epoch(3)
            for i, samples in zip(range(steps), torch.utils.data.BatchSampler(dealer, 4, False)):
                seen += samples
                dealer.record_batch(i, 4)
            counts.add(i)
        assert len(counts) == 1
        saved = dealer.state_dict()
    job._place = place
    assert sorted(seen) == list(range(107)) != seen


for check in (
    like_gloo,
    behind_the_backward_pass,
    gradients,
    without_gradients,
    scheduled,
    batch_norm,
    differentiated,
    views,
    grouped_and_started,
    uneven,
    other_models,
    sampler,
):
    check()
print("checked")
