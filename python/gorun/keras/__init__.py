"""Horovod's API for Keras 3, on JAX, TensorFlow or torch: ``import gorun.keras as hvd``."""

from gorun import numpy as _numpy
from gorun.keras import callbacks, elastic
from gorun.keras._backend import broadcast_variables, eager
from gorun.keras._optimizer import Compression, DistributedOptimizer, load_model
from gorun.numpy import (
    Adasum,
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
    nccl_built,
    rank,
    shutdown,
    size,
)

allgather = eager(_numpy.allgather)
allgather_object = eager(_numpy.allgather_object)
allreduce = eager(_numpy.allreduce)
barrier = eager(_numpy.barrier)
broadcast = eager(_numpy.broadcast)
broadcast_object = eager(_numpy.broadcast_object)
reducescatter = eager(_numpy.reducescatter)
remove_process_set = eager(_numpy.remove_process_set)
report = eager(_numpy.report)

__all__ = [
    "Adasum",
    "Average",
    "Compression",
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
    "broadcast_variables",
    "callbacks",
    "cross_rank",
    "cross_size",
    "elastic",
    "global_process_set",
    "init",
    "is_initialized",
    "load_model",
    "local_rank",
    "local_size",
    "nccl_built",
    "rank",
    "reducescatter",
    "remove_process_set",
    "report",
    "shutdown",
    "size",
]
