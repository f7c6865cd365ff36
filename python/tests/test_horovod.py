"""Jobs of programs that use Horovod's API. The programs are in ranks/hvd."""

import contextlib
import importlib.util
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time

import pytest

HERE = pathlib.Path(__file__).resolve().parent
GORUN = HERE.parents[1] / "bin" / "gorun"
SECONDS = 600  # that anything may take
KILL = "os.kill(os.getpid(), signal.SIGKILL)"

with_torch = pytest.mark.skipif(not importlib.util.find_spec("torch"), reason="torch is not installed")


@pytest.fixture(autouse=True)
def folder(tmp_path_factory, monkeypatch):
    own = tmp_path_factory.mktemp("job")  # short, because sockets lie in it
    monkeypatch.chdir(own)
    monkeypatch.setenv("PYTHONPATH", str(HERE.parent), prepend=os.pathsep)
    monkeypatch.setenv("PYTHONPATH", str(HERE / "ranks"), prepend=os.pathsep)
    monkeypatch.setenv("GLOO_SOCKET_IFNAME", "lo")
    for name in ("XDG_RUNTIME_DIR", "XDG_STATE_HOME", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, str(own))


def run(*words, status=0):
    done = subprocess.run(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SECONDS)
    assert done.returncode == status, done.stdout
    return done.stdout


def command(flags, program, *arguments):
    flags = "--deterministic --start-timeout 10m --stall 1m --grace 1m --metrics m.jsonl --verdict v.json " + flags  # patient with a busy machine
    return [GORUN, *flags.split(), sys.executable, HERE / "ranks/hvd" / program, *arguments]


def job(flags, program, *arguments, status=0):
    return run(*command(flags, program, *arguments), status=status)


def metrics(*fields):
    return [tuple(json.loads(line)[field] for field in fields) for line in pathlib.Path("m.jsonl").read_text().splitlines()]


def verdict():
    return json.loads(pathlib.Path("v.json").read_text())


def until(condition):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.05)


@contextlib.contextmanager
def running(*words):
    """Yields a process, and stops it. One that hangs is killed, which ends its output."""
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        timer = threading.Timer(SECONDS, process.kill)
        timer.start()
        try:
            yield process
        finally:
            process.terminate()
            print(process.communicate()[0])
            timer.cancel()


def found(pattern, lines):
    for line in lines:
        print(line, end="")
        if match := re.search(pattern, line):
            return match
    pytest.fail(f"the output has ended without {pattern!r}")


def ps(name):
    return json.loads(run(GORUN, "ps", "--json", name))


@contextlib.contextmanager
def training(flags, *arguments):
    """Yields the name and the output of a job without end once it trains, and stops it."""
    with running(*command(flags, "counting.py", "steps=1000000000", "2=print('trains')", *arguments)) as process:
        name = found(r"job (\w+)", process.stdout)[1]
        found("trains", process.stdout)
        yield name, process.stdout


@pytest.mark.parametrize("flags", ["", "--transport tcp --encrypt"])
def test_arrays(flags):
    assert job("-np 3 " + flags, "arrays.py").count("checked") == 3


@with_torch
def test_tensors():
    assert job("-np 2", "tensors.py").count("checked") == 2


@with_torch
def test_a_kill_in_every_step_changes_no_bit():
    want = re.findall("result.*", job("-np 2", "killed.py"))
    assert len(want) == 2 and want[0] == want[1]
    assert re.findall("result.*", job("-np 2 --restarts 4", "killed.py", "kill")) == want
    assert verdict()["restarts"] == 4
    assert metrics("step", "epoch", "samples") == [(1, 1, 8), (2, 1, 8), (3, 2, 8), (4, 2, 8)]


@with_torch
def test_nccl_is_aborted_and_made_anew():
    out = job("-np 2 --restarts 2", "devices.py")
    assert "[0] groups: connect abort connect connect\n" in out and "[1] groups: connect\n" in out, out
    assert out.count("checked") == 2 and out.count("ranks share a GPU") == 1, out


@with_torch
def test_a_broken_nccl_ends_the_job():
    job("-np 1", "devices.py", "broken", status=75)
    assert "NCCL failed: unhandled system error: GORUN_NCCL=0" in verdict()["cause"]["detail"]


def test_a_job_pauses_with_its_values():
    job("-np 2 --checkpoint saved --stop-after 1", "parabola.py", "0.25", status=75)
    assert (verdict()["cause"]["kind"], verdict()["values"]) == ("paused", {"distance": 0.25})
    job("-np 1 --checkpoint saved --resume", "parabola.py", "0.25")
    assert metrics("step", "loss") == [(step + 1, 0.25**step) for step in range(6)]


def test_max_steps():
    job("-np 2 --checkpoint saved --max-steps 3", "counting.py", "after=open('ended', 'w')")
    assert verdict()["max_steps_reached"] and verdict()["samples_per_second"] > 0 and not os.path.exists("ended")
    assert all(comm > 0 for (comm,) in metrics("comm_ms"))  # of hvd.allreduce
    job("-np 1 --checkpoint saved --resume", "counting.py")
    assert metrics("step") == [(step + 1,) for step in range(10)]


def iterations(rank):
    return len(pathlib.Path(f"iterations-{rank}").read_text())


@with_torch
def test_max_steps_of_the_backend(monkeypatch):
    monkeypatch.setenv("GORUN_BENCHMARK", "true")  # for the setups
    out = job("-np 2 --max-steps 5", "backend.py", "phases")
    assert verdict()["max_steps_reached"] and not os.path.exists("ended") and "Traceback" not in out
    # Two steps with two optimizers and two passes, one in Join that both ranks have data for, and two with ZeRO.
    assert metrics("step", "samples") == [(1, 16), (2, 16), (3, 8), (4, 8), (5, 8)]
    assert (iterations(0), iterations(1)) == (5, 7)
    assert [setup["bytes"] // 1000 for setup in verdict()["setups"]] == [8, 8]  # the gradients of 2,000 parameters
    assert all(comm > 0 and optimizer > 0 for comm, optimizer in metrics("comm_ms", "optimizer_ms"))


@with_torch
def test_the_backend_restarts_and_ends_before_max_steps():
    out = job("-np 2 --checkpoint saved --restarts 1 --max-steps 5", "backend.py", "short")
    assert "restarting all ranks" in out and "gorun: --checkpoint had nothing to save: " in out
    assert (verdict()["steps"], verdict()["restarts"], iterations(1)) == (3, 1, 5) and os.path.exists("ended")


@with_torch
def test_max_steps_counts_once_with_both_apis():
    job("-np 1 --max-steps 3", "backend.py", "horovod")
    assert metrics("samples") == [(7,)] * 3 and iterations(0) == 3


def test_a_benchmark_skips_what_follows_training():
    flags = "bench", "scaling", "-np", "1", "--start-timeout", "10m", "--stall", "1m"
    out = run(GORUN, *flags, sys.executable, HERE / "ranks/hvd/counting.py", "after=open('ended', 'w')", status=64)
    assert "counting.py ends after 10 steps" in out and not os.path.exists("ended")


def test_a_sweep():
    words = GORUN, "sweep", "--json", "--minimize", "distance", "--asha", "1:3", sys.executable, HERE / "ranks/hvd/parabola.py", "0.125,0.25,nan"
    result = json.loads(run(*words).splitlines()[-1])
    assert (result["best"]["value"], result["best"]["epochs"]) == (0.5**6, 3)
    assert {trial["args"][-1]: trial["state"] for trial in result["trials"]} == {"0.125": "paused", "0.25": "complete", "nan": "diverged"}


def test_alone():
    assert "total 45 45 45" in run(sys.executable, HERE / "ranks/hvd" / "counting.py")


def test_a_program_without_snapshots_is_told():
    assert "has taken no snapshot" in job("-np 1", "counting.py", "early=state.commit = int")
    assert "outside hvd.elastic.run" in job("-np 1 --checkpoint saved", "counting.py", "plain=", status=64)


def test_losses_are_weighted_by_samples():
    job("-np 2", "counting.py", "plain=")
    assert metrics("step", "loss", "samples") == [(step, 0.75, 4) for step in range(1, 11)]


@pytest.mark.parametrize("flags, fault", [("--spares 1", KILL), ("", "1/0"), ("--stall 5s", "os.kill(os.getpid(), signal.SIGSTOP)")])
def test_survivors_keep_their_process(flags, fault):
    out = job("-np 2 " + flags, "counting.py", "4=" + fault)
    assert out.count("total 45 45 45") == 2, out
    kept = set(re.findall(r"begins 0 of 2 pid (\d+)", out)) & set(re.findall(r"begins 4 of 2 pid (\d+)", out))
    assert len(kept) == 1 and f"is reset in pid {kept.pop()}\n" in out, out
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
            found(f" of {ranks} pid", lines)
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


def test_ps_names_the_process_and_min_np_goes_on_without_it():
    with training("-np 2 --min-np 1") as (name, lines):
        until(lambda: all(rank["step"] for rank in ps(name)))
        victim, survivor = (rank["pid"] for rank in ps(name))
        os.kill(victim, signal.SIGKILL)
        found(f" of 1 pid {survivor}$", lines)
        found(f" of 2 pid {survivor}$", lines)
    assert verdict()["restarts"] == 1
    assert metrics("step") == [(step,) for step in range(1, verdict()["steps"] + 1)]


def test_a_drained_host_is_left_without_a_restart():
    def hosts():
        return json.loads(run(GORUN, "hosts", "--json"))

    agent = [GORUN, "agent", "--port", "0", "--slots", "1", "--name"]
    with running(*agent, "h1", "--bind", "127.0.0.1") as first:
        found("offers", first.stdout)
        address = hosts()[0]["addr"]
        with running(*agent, "h2", "--bind", "127.0.0.2", "--join", address):
            until(lambda: len(hosts()) == 2)
            with training(f"-np 2 --min-np 1 --join {address}") as (name, lines):
                until(lambda: len(ps(name)) == 2)
                leaves, stays = ps(name)
                run(GORUN, "drain", leaves["host"])
                found(rf"begins [1-9]\d* of 1 pid {stays['pid']}$", lines)
    assert verdict()["restarts"] == 0
    assert metrics("step") == [(step,) for step in range(1, verdict()["steps"] + 1)]


def test_ctrl_c_ends_a_program_without_a_launcher():
    handler = "early=signal.signal(signal.SIGINT, signal.default_int_handler)"  # a shell's background jobs ignore it
    with running(sys.executable, "-u", HERE / "ranks/hvd/counting.py", "steps=1000000000", handler, "2=print('trains')") as process:
        found("trains", process.stdout)
        process.send_signal(signal.SIGINT)
        found("^KeyboardInterrupt", process.stdout)
        assert process.wait() == -signal.SIGINT


def test_ctrl_c_stops_a_job_with_a_checkpoint():
    with running(*command("-np 2 --checkpoint saved", "counting.py", "steps=1000000000", "2=print('trains')")) as process:
        found("trains", process.stdout)
        process.send_signal(signal.SIGINT)
        assert process.wait() == 130
    steps = verdict()["steps"]
    assert job("-np 2 --checkpoint saved --resume", "counting.py", f"steps={steps + 1}").count(f"begins {steps} ") == 2


def test_an_exception_saves_the_last_snapshot():
    job("-np 1 --restarts 0 --checkpoint saved", "counting.py", "5=1 / 0", status=1)
    assert "begins 5 " in job("-np 1 --checkpoint saved --resume", "counting.py")


def test_a_snapshot_that_fails_is_not_saved():
    job("-np 1 --restarts 0 --checkpoint saved", "counting.py", "5=state._values = None", status=1)
    assert "saved" not in verdict()


@with_torch
def test_under_torchrun():
    flags = ["--rdzv_backend=c10d", "--rdzv_endpoint=127.0.0.1:0", "--redirects=1", "--tee=1", "--monitor_interval=1", "--nproc_per_node=2"]
    assert run(sys.executable, "-m", "torch.distributed.run", *flags, HERE / "ranks/hvd/counting.py").count("total 45 45 45") == 2


def test_fixed_ranks_are_not_resized():
    with training("-np 2", "plain=") as (name, _):
        assert "hvd.elastic.run" in run(GORUN, "resize", name, "1", status=64)
    assert verdict()["cause"]["kind"] == "stopped"
