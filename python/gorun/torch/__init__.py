"""Horovod's API for PyTorch: ``import gorun.torch as hvd``."""

from gorun._rank.names import *  # noqa: F403
from gorun.torch import elastic as elastic
from gorun.torch._autograd import allgather as allgather
from gorun.torch._autograd import allreduce as allreduce
from gorun.torch._autograd import alltoall as alltoall
from gorun.torch._autograd import broadcast as broadcast
from gorun.torch._autograd import grouped_allgather as grouped_allgather
from gorun.torch._autograd import grouped_allreduce as grouped_allreduce
from gorun.torch._autograd import grouped_reducescatter as grouped_reducescatter
from gorun.torch._autograd import reducescatter as reducescatter
from gorun.torch._batch_norm import SyncBatchNorm as SyncBatchNorm
from gorun.torch._compression import Compression as Compression
from gorun.torch._optimizer import DistributedOptimizer as DistributedOptimizer
from gorun.torch._optimizer import broadcast_optimizer_state as broadcast_optimizer_state
from gorun.torch._sparse import sparse_allreduce_async as sparse_allreduce_async
