"""PyTorch scripts survive the loss of a rank. These tests need the installed wheel: see scripts/python."""

import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import sys

import pytest

from gorun._recovery.replicas import holders

ROOT = pathlib.Path(__file__).resolve().parents[2]
SCRIPTS = ROOT / "python/tests/ranks/recovery"
GORUN = [str(ROOT / "bin/gorun"), "--start-timeout", "10m", "--grace", "1m"]


def start(folder, *arguments, **variables):
    folder.mkdir(exist_ok=True)
    own = dict.fromkeys(["XDG_RUNTIME_DIR", "XDG_STATE_HOME", "XDG_CONFIG_HOME"], str(folder))
    words = [str(SCRIPTS / word) if (SCRIPTS / word).is_file() else word for word in " ".join(arguments).split()]
    stall = [] if "--stall" in words else ["--stall", "1m"]
    environment = {**os.environ, **own, **variables, "PYTHON_EXEC": sys.executable, "GLOO_SOCKET_IFNAME": "lo"}
    return subprocess.Popen(
        ["timeout", "600", *GORUN, *stall, *words], cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )


def run(folder, *arguments, status=0, **variables):
    with start(folder, *arguments, **variables) as job:
        output = job.stdout.read()
    assert job.returncode == status, output
    return output


def results(output):
    return sorted(re.findall(r"result of rank .*", output))


def compare(folder, ranks, script, kills, *flags, together=""):
    """Check that a run with these kills ends as an undisturbed run does, and return its output."""
    with concurrent.futures.ThreadPoolExecutor() as pool:
        undisturbed = pool.submit(run, folder / "undisturbed", f"-np {ranks} --backend gorun", script)
        output = run(folder / "killed", f"-np {ranks} --spares 1 --restarts 9", *flags, script, KILLS=kills, TOGETHER=together)
        want = results(undisturbed.result())
    assert len(want) == ranks and results(output) == want, output
    assert all((folder / "killed" / kill).exists() for kill in kills.split()), output
    assert output.count("setup of rank") == ranks + len(kills.split()) + len(together), output  # survivors don't repeat the setup
    assert "Traceback" not in output, output
    return output


def test_ddp_over_epochs(tmp_path):
    output = compare(tmp_path, 3, "epochs.py 0", "0:forward:5 1:optimizer:11 2:evaluation:1", "--metrics metrics.jsonl")
    assert "warning" not in output, output
    records = [json.loads(line) for line in (tmp_path / "killed/metrics.jsonl").read_text().splitlines()]
    assert max(record.get("step", 0) for record in records) == 12


def test_loader_workers_and_two_kills_at_once(tmp_path):
    compare(tmp_path, 3, "epochs.py 1", "0:forward:13", together="1")


def test_hsdp(tmp_path):
    compare(tmp_path, 4, "sharded.py 2x2", "0:backward:3 3:optimizer:7")


def test_fsdp2_loses_both_copies(tmp_path):
    output = compare(tmp_path, 3, "sharded.py 3", "0:backward:9", "--checkpoint saved --checkpoint-every 2", together="1")
    assert re.search(r"the state of rank 0 was lost with all ranks that held a copy: the job resumes from its checkpoint of step \d", output), output


def test_accelerate(tmp_path):
    compare(tmp_path, 2, "with_accelerate.py", "0:forward:11")


def test_trainer(tmp_path):
    compare(tmp_path, 2, "with_trainer.py", "0:optimizer:1 1:evaluation:8 0:save:12")


def test_sft_with_lora(tmp_path):
    compare(tmp_path, 2, "with_trainer.py sft", "0:forward:7")


def test_lightning(tmp_path):
    output = compare(tmp_path, 2, "with_lightning.py", "1:forward:6 0:evaluation:1", "--metrics metrics.jsonl")
    assert "val_loss" in (tmp_path / "killed/metrics.jsonl").read_text(), output


def test_exception_is_shown_once_and_work_is_saved(tmp_path):
    flags = "-np 2 --checkpoint saved"
    want = results(run(tmp_path / "undisturbed", "-np 2 sharded.py 2"))
    output = run(tmp_path, flags, "--spares 1 sharded.py 2", status=1, RAISES="0:forward:5 1:forward:5")
    assert output.count("Traceback") == 1 and "restart" not in output, output
    assert re.search(r"failed: .*ValueError: the labels are wrong", output), output
    assert "has the state of 2 ranks, and this job has 1: resume with -np 2" in run(tmp_path, "-np 1 --checkpoint saved --resume sharded.py 1", status=64)
    output = run(tmp_path, flags, "--resume sharded.py 2")
    assert "5 steps done" in output and results(output) == want, output


def test_ranks_save_without_the_launcher(tmp_path):
    flags = "-np 2 --checkpoint saved"
    run(tmp_path, flags, "sharded.py 2", status=-9, KILLS_LAUNCHER="0:forward:5")
    want = results(run(tmp_path / "undisturbed", "-np 2 sharded.py 2"))
    output = run(tmp_path, flags, "--resume sharded.py 2")
    resumed = re.search(r"(\d+) steps done", output)
    assert resumed and int(resumed[1]) >= 5 and results(output) == want, output
    assert not list(tmp_path.glob("saved/.saving-*"))


def test_late_rank_prints_its_stack(tmp_path):
    output = ""
    with start(tmp_path, "-np 2 --stall 1s --restarts 0 misused.py hang") as job:
        for line in job.stdout:
            output += line
            if re.search(r"\[1\].*misused.py\", line \d+ in hang", line):
                (tmp_path / "named").touch()
    assert job.returncode == 0 and re.search(r"rank 1 .* keeps others waiting", output), output


def test_loss_after_training_fails_the_job(tmp_path):
    output = run(tmp_path, "-np 2 misused.py none", status=137, KILLS="1:end:0")
    assert re.search(r"failed: rank 1 .* killed by SIGKILL", output) and "Traceback" not in output, output


@pytest.mark.parametrize(
    "case, text",
    [
        ("lock", "shared can't be copied: cannot pickle '_thread.lock' object"),
        ("iterator", "batches is an iterator, whose position can't be copied"),
        ("outside", "recovery.steps must come directly after 'in'"),
        ("unguarded", "is not inside 'with recovery.attempt():'"),
    ],
)
def test_misuse_is_named_before_the_first_step(tmp_path, case, text):
    output = run(tmp_path, "-np 1 misused.py", case, status=64)
    assert output.count(text) == 1 and "step 0" not in output and "Traceback" not in output, output


def test_unsupported_model_falls_back_to_a_restart(tmp_path):
    output = run(tmp_path, "-np 2 --restarts 1 misused.py static", KILLS="1:forward:2")
    assert "warning: DDP with static_graph=True is not supported: if a rank is lost, all ranks have to restart" in output
    assert "restarting all ranks" in output, output


def test_backend_flag(tmp_path):
    (tmp_path / "plain.py").write_text(
        "import torch.distributed as d\nd.init_process_group('gloo')\nprint('uses', d.get_backend(), d.get_backend(d.new_group(backend='gloo')))"
    )
    assert "uses gorun gorun" in run(tmp_path, "-np 1 --backend gorun plain.py")
    assert "uses gloo gloo" in run(tmp_path, "-np 1 --metrics m.jsonl plain.py")


SNIPPETS = re.findall(r"```python\n(# (\w+)\.py\n.*?)```", (ROOT / "docs/guides/pytorch-recovery.md").read_text(), re.DOTALL)


@pytest.mark.parametrize("text", [text for text, _ in SNIPPETS], ids=[name for _, name in SNIPPETS])
def test_snippet_of_the_guide(tmp_path, text):
    (tmp_path / "train.py").write_text(text)
    output = run(tmp_path, "-np 2 --max-steps 3 train.py")
    assert "reached --max-steps after 3 steps" in output and "gorun: warning" not in output, output


@pytest.mark.parametrize("hosts", ["a", "aa", "aaaa", "ab", "aabb", "abab", "aaabbbccc", "aabbc"])
def test_holders(hosts):
    for copies in 1, 3:
        for rank, ranks in enumerate(holders(hosts, copies)):
            assert len(set(ranks) - {rank}) == min(copies, len(hosts) - 1)
            assert len(set(hosts)) == 1 or hosts[ranks[0]] != hosts[rank]
