"""Horovod's API for NumPy arrays and anything that ``numpy.asarray`` accepts: ``import gorun.numpy as hvd``."""

from gorun import elastic as elastic
from gorun._rank.blocking import allgather as allgather
from gorun._rank.blocking import allreduce as allreduce
from gorun._rank.blocking import alltoall as alltoall
from gorun._rank.blocking import broadcast as broadcast
from gorun._rank.blocking import grouped_allgather as grouped_allgather
from gorun._rank.blocking import grouped_allreduce as grouped_allreduce
from gorun._rank.blocking import grouped_reducescatter as grouped_reducescatter
from gorun._rank.blocking import reducescatter as reducescatter
from gorun._rank.names import *  # noqa: F403
