"""Join the job's generations with a fixed rank number, and tell newcomers how the script started.

This module does not import torch, because a spare may need its rank before the script has imported it.
"""

from __future__ import annotations

import contextlib
import faulthandler
import hashlib
import os
import sys
from typing import NamedTuple

from gorun._rank import binding, objects
from gorun._rank.job import Reason, job
from gorun._standby.environ import RANK_VARIABLES

_TRACE_SIGNAL = 41  # with which the library makes a late rank print its stack


class Start(NamedTuple):
    """How a rank's first process started."""

    variables: dict[str, str]  # its values of RANK_VARIABLES
    record: bytes  # the digest of the record of its setup
    threads: int  # the number of torch's threads at its training call


class Roster:
    """What the ranks of a generation know about each other."""

    def __init__(self) -> None:
        self.is_newcomer = False  # this process replaces a lost one, and joined before it ran the script's setup
        self.hosts: list[str] = []  # by rank; empty between generations
        self.local_ranks: list[str | None] = []  # by rank; None for a newcomer that has none yet
        self.starts: dict[int, Start] = {}  # by rank
        self.records: dict[bytes, bytes] = {}  # by digest. Most ranks have the same record.
        self._local_rank: str | None = None

    def await_rank(self) -> int:
        """Return this process's rank. In a spare, looking up the variable waits until a rank is lost."""
        return int(os.environ["RANK"])

    def replays(self) -> bool:
        """Return whether this process runs the script's setup alone, and gets its state from the other ranks."""
        return self.await_rank() in self.starts and self.is_newcomer

    def started(self, record: bytes | None, threads: int) -> int:
        """Note that this process has reached the training call, and return the number of threads that its rank uses.

        ``record`` is None if the process replayed its setup.
        """
        self._local_rank = os.environ.get("LOCAL_RANK")
        if record is not None:
            digest = hashlib.sha256(record).digest()
            self.records[digest] = record
            self.starts[self.await_rank()] = Start({name: os.environ[name] for name in RANK_VARIABLES if name in os.environ}, digest, threads)
        start = self.starts.get(self.await_rank())
        return start.threads if start else threads

    def join(self) -> None:
        """Wait for the next generation and meet its ranks, unless this process already has."""
        if self.hosts:
            return
        if not job.initialized:
            binding.call("setenv", b"GORUN_KEEP_RANKS", b"true")
            with contextlib.suppress(AttributeError, OSError, ValueError):  # the script may have replaced standard error
                faulthandler.register(_TRACE_SIGNAL, sys.__stderr__ or 2, all_threads=False)
            job.init()
            job.elastic = True
        ranks = objects.allgather_object((os.environ.get("GORUN_HOST", ""), self._local_rank, self.starts, set(self.records)), "the ranks")
        hosts, local_ranks, starts, known = zip(*ranks)
        for digest in sorted(set.union(*known) - set.intersection(*known)):
            root = next(rank for rank, digests in enumerate(known) if digest in digests)
            self.records[digest] = objects.broadcast_object(self.records.get(digest), root, "the record of the setup")
        self.starts = {rank: start for theirs in starts for rank, start in theirs.items()}
        self.hosts, self.local_ranks = list(hosts), list(local_ranks)

    def leave(self, why: Reason, text: str) -> None:
        """Leave the generation."""
        self.hosts = []
        job.leave(why, text)


roster = Roster()
