"""Horovod's API for JAX pytrees, also usable inside ``jax.jit``: ``import gorun.jax as hvd``."""

from gorun import numpy as _numpy
from gorun.jax import elastic
from gorun.jax._collectives import DistributedOptimizer, allgather, allreduce, broadcast, broadcast_parameters
from gorun.jax._host import eager
from gorun.numpy import (
    Average,
    HorovodInternalError,
    HostsUpdatedInterrupt,
    Max,
    Min,
    MismatchError,
    ProcessSet,
    Product,
    ReduceOp,
    Sum,
    add_process_set,
    cross_rank,
    cross_size,
    global_process_set,
    init,
    is_initialized,
    local_rank,
    local_size,
    rank,
    shutdown,
    size,
)

allgather_object = eager(_numpy.allgather_object)
barrier = eager(_numpy.barrier)
broadcast_object = eager(_numpy.broadcast_object)
remove_process_set = eager(_numpy.remove_process_set)
report = eager(_numpy.report)

__all__ = [
    "Average",
    "DistributedOptimizer",
    "HorovodInternalError",
    "HostsUpdatedInterrupt",
    "Max",
    "Min",
    "MismatchError",
    "ProcessSet",
    "Product",
    "ReduceOp",
    "Sum",
    "add_process_set",
    "allgather",
    "allgather_object",
    "allreduce",
    "barrier",
    "broadcast",
    "broadcast_object",
    "broadcast_parameters",
    "cross_rank",
    "cross_size",
    "elastic",
    "global_process_set",
    "init",
    "is_initialized",
    "local_rank",
    "local_size",
    "rank",
    "remove_process_set",
    "report",
    "shutdown",
    "size",
]
