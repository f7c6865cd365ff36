"""How processes end. Ranks fork before they load the library, and the children make a job of their own."""

from __future__ import annotations

import multiprocessing
import os
import signal
import sys
from typing import Callable

import collectives
import torch
import torch.distributed as dist
from checks import FOLDER, TIMEOUT, raises, same

RANK = int(os.environ["RANK"])


class Mishap(BaseException):
    """Passes by main.py, so it ends the interpreter as any uncaught exception does."""


def begin(program: Callable[[], None], size: int) -> None:
    signal.alarm(100)  # before TIMEOUT, so that no timeout makes a case pass
    dist.init_process_group("gorun", f"file://{FOLDER}/{program.__name__}", TIMEOUT, size, RANK)
    program()


def job(program: Callable[[], None], statuses: list[int]) -> None:
    """Runs a program on as many ranks as there are statuses, through the interpreter's whole shutdown."""
    if len(statuses) <= RANK:
        return
    log = FOLDER / f"{program.__name__}-{RANK}.log"
    child = os.fork()
    if child == 0:
        os.dup2(os.open(log, os.O_WRONLY | os.O_CREAT), 2)
        try:
            begin(program, len(statuses))
        except Exception as e:
            raise Mishap from e
        sys.exit(0)
    status, said = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), log.read_text()
    assert status == statuses[RANK] and said.count("Traceback") == (status == 1), f"status {status}: {said}"


def case_exception() -> None:
    """Rank 1 fails while it has a sum under way that rank 0 never joins."""

    def exception() -> None:
        if RANK == 1:
            dist.recv(torch.ones(1), 0)
            dist.all_reduce(torch.ones(1), async_op=True)
            raise Mishap("bad sample")
        with raises("rank 1 is exiting with Mishap.'bad sample'"):
            dist.send(torch.ones(1), 1)
            dist.recv(torch.ones(1), 1)

    job(exception, [0, 1])


def case_killed() -> None:
    def killed() -> None:
        with raises("rank 1"):
            dist.barrier()
            if RANK == 1:
                os.kill(os.getpid(), signal.SIGKILL)
            dist.all_reduce(torch.ones(1 << 20))

    job(killed, [0, -signal.SIGKILL])


def case_exit_with_work_under_way() -> None:
    """Rank 1 finishes its sum, drops its receive and leaves in good order, also as a process of multiprocessing."""

    def early() -> None:
        t = torch.ones(1 << 20)
        work = dist.all_reduce(t, async_op=True)
        if RANK == 1:
            dist.irecv(torch.ones(1), 0)
            return
        work.wait()
        same(t, torch.full_like(t, 2))
        with raises("rank 1.*has left the process group"):
            dist.all_reduce(t)

    def early_in_multiprocessing() -> None:
        early()

    job(early, [0, 0])
    if RANK < 2:
        child = multiprocessing.get_context("fork").Process(target=begin, args=(early_in_multiprocessing, 2))
        child.start()
        child.join()
        assert child.exitcode == 0


def case_one_rank() -> None:
    def alone() -> None:
        for name, case in list(vars(collectives).items()):
            if name.startswith("case_"):
                case()

    job(alone, [0])
