"""The codes by which the Go library identifies collectives and reductions."""

import enum


class Kind(enum.IntEnum):
    """A collective operation. The values match those of the Go library."""

    ALL_REDUCE = 0
    BROADCAST = 2
    ALL_GATHER = 3
    REDUCE_SCATTER = 6
    ALL_TO_ALL = 7
    BARRIER = 8


class ReduceOp(enum.IntEnum):
    """A reduction operator. The values match those of the Go library."""

    Sum = 1
    Product = 2
    Min = 3
    Max = 4
    Average = 5
    Adasum = 6  # unsupported, but many scripts refer to it behind a flag
