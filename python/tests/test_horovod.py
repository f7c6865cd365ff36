"""Jobs of programs that use Horovod's API. The programs are in ranks/hvd."""

import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys

import pytest

HERE = pathlib.Path(__file__).resolve().parent
GORUN = HERE.parents[1] / "bin" / "gorun"
KILL = "os.kill(os.getpid(), signal.SIGKILL)"


@pytest.fixture(autouse=True)
def folder(tmp_path_factory, monkeypatch):
    own = tmp_path_factory.mktemp("job")  # short, because sockets lie in it
    monkeypatch.chdir(own)
    monkeypatch.setenv("PYTHONPATH", str(HERE.parent), prepend=os.pathsep)
    for name in ("XDG_RUNTIME_DIR", "XDG_STATE_HOME"):
        monkeypatch.setenv(name, str(own))


def run(*words, status=0):
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=600)
    assert done.returncode == status, done.stdout
    return done.stdout


def command(flags, program, *arguments):
    return [
        GORUN,
        "--deterministic",
        "--grace",
        "1m",
        "--metrics",
        "m.jsonl",
        "--verdict",
        "v.json",
        *flags.split(),
        sys.executable,
        HERE / "ranks/hvd" / program,
        *arguments,
    ]


def job(flags, program, *arguments, status=0):
    return run(*command(flags, program, *arguments), status=status)


def metrics(*fields):
    return [tuple(json.loads(line)[field] for field in fields) for line in pathlib.Path("m.jsonl").read_text().splitlines()]


def verdict():
    return json.loads(pathlib.Path("v.json").read_text())


@contextlib.contextmanager
def training(flags, *arguments):
    """Yields the name and the output of a job without end once it trains, and stops it."""
    words = command(flags, "counting.py", "steps=1000000000", "2=print('trains')", *arguments)
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            name = re.search(r"job (\w+)", process.stdout.readline())[1]
            assert any("trains" in line for line in process.stdout)
            yield name, process.stdout
        finally:
            process.terminate()
            print(process.communicate(timeout=600)[0])


@pytest.mark.parametrize("flags", ["", "--transport tcp --encrypt"])
def test_arrays(flags):
    assert job("-np 3 " + flags, "arrays.py").count("checked") == 3


def test_tensors():
    assert job("-np 2", "tensors.py").count("checked") == 2


def test_a_kill_in_every_step_changes_no_bit():
    want = re.findall("result.*", job("-np 2", "killed.py"))
    assert len(want) == 2 and want[0] == want[1]
    assert re.findall("result.*", job("-np 2 --restarts 4", "killed.py", "kill")) == want
    assert verdict()["restarts"] == 4
    assert metrics("step", "epoch", "samples") == [(1, 1, 8), (2, 1, 8), (3, 2, 8), (4, 2, 8)]


def test_alone():
    assert "total 45 45 45" in run(sys.executable, HERE / "ranks/hvd" / "counting.py")


def test_a_program_without_snapshots_is_told():
    assert "has taken no snapshot" in job("-np 1", "counting.py", "early=state.commit = int")
    assert "outside hvd.elastic.run" in job("-np 1 --checkpoint saved", "counting.py", "plain=", status=64)


def test_losses_are_weighted_by_samples():
    job("-np 2", "counting.py", "plain=")
    assert metrics("step", "loss", "samples") == [(step, 0.75, 4) for step in range(1, 11)]


@pytest.mark.parametrize("flags, fault", [("--spares 1", KILL), ("", "1/0"), ("--stall 3s", "os.kill(os.getpid(), signal.SIGSTOP)")])
def test_survivors_keep_their_process(flags, fault):
    out = job("-np 2 " + flags, "counting.py", "4=" + fault)
    assert out.count("total 45 45 45") == 2, out
    assert len(set(re.findall(r"begins 0 of 2 pid (\d+)", out)) & set(re.findall(r"begins 4 of 2 pid (\d+)", out))) == 1, out
    assert metrics("step") == [(step,) for step in range(1, 11)]


@pytest.mark.parametrize(
    "arguments, status, kind, detail",
    [
        (["plain=", "4=" + KILL], 137, "signal", "SIGKILL"),
        (["plain=", "4=1/0"], 1, "error", "ZeroDivisionError"),
        (["after=" + KILL], 137, "signal", "SIGKILL"),
        (["4=hvd.barrier()"], 76, "mismatch", "rank 0 is at barrier, rank 1 at allreduce (Max) of int64[3]"),
        (["early=hvd.allreduce(1)", "4=" + KILL], 64, "data", "move it into the training function"),
    ],
)
def test_first_cause(arguments, status, kind, detail):
    job("-np 2", "counting.py", *arguments, status=status)
    assert verdict()["cause"]["kind"] == kind and detail in verdict()["cause"]["detail"]


def test_resized_stopped_and_resumed():
    with training("-np 2 --oversubscribe --checkpoint saved --checkpoint-every 500") as (name, lines):
        for ranks in (1, 3):
            run(GORUN, "resize", name, str(ranks))
            assert any(f" of {ranks} pid" in line for line in lines)
        run(GORUN, "resize", name, "2")  # the stop may come between the generations
    steps = verdict()["steps"]
    assert verdict()["status"] == 75
    assert metrics("step") == [(step,) for step in range(1, steps + 1)]
    assert list(dict.fromkeys(metrics("size"))) == [(2,), (1,), (3,)]
    out = job("-np 2 --checkpoint saved --resume", "counting.py", f"steps={steps + 3}")
    assert out.count(f"begins {steps} ") == out.count(f"total {sum(range(steps + 3))} ") == 2, out
    assert "the checkpoint has ['step', 'total']" in job(
        "-np 1 --checkpoint saved --resume", "counting.py", "early=state = hvd.elastic.ObjectState(step=0)", status=64
    )


def test_fixed_ranks_are_not_resized():
    with training("-np 2", "plain=") as (name, _):
        assert "hvd.elastic.run" in run(GORUN, "resize", name, "1", status=64)
    assert verdict()["cause"]["kind"] == "stopped"
