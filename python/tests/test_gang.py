"""gorun in torchrun's place."""

from __future__ import annotations

import json
import os
import pathlib
import pty
import re
import shutil
import subprocess
import sys

import pytest

from gorun._standby.leading import LeadingImports

ROOT = pathlib.Path(__file__).resolve().parents[2]
GORUN = str(ROOT / "bin/gorun")


def environment(folder: pathlib.Path) -> dict[str, str]:
    own = dict.fromkeys(["XDG_RUNTIME_DIR", "XDG_STATE_HOME", "XDG_CONFIG_HOME"], str(folder))
    return {**os.environ, **own, "PYTHON_EXEC": sys.executable, "GLOO_SOCKET_IFNAME": "lo"}


def test_store_descriptor_and_late_rank(tmp_path: pathlib.Path) -> None:
    command = ["timeout", "300", GORUN, "--standalone", "--nproc_per_node=2", "--stall", "500ms", str(ROOT / "python/tests/ranks/gang.py")]
    output = ""
    with subprocess.Popen(command, cwd=tmp_path, env=environment(tmp_path), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as job:
        for line in job.stdout or ():
            output += line
            if re.search(r"rank 0 has waited 3 s for rank 1 at \S+gang.py:\d+ in hang", line):
                (tmp_path / "named").touch()
    assert job.returncode == 0 and "after rank 0: 7" in output, output
    stack = r"Python stack of rank 1 .*\n.*gang.py.*in <module>\n.* hang\(\)\n.*gang.py.*in hang\n"
    assert len(re.findall(stack, output)) == 1, output
    assert (tmp_path / "log").read_text() == "its own"


LIBRARY = """
import os
rank, was_early = os.environ["RANK"], "__file__" not in vars(__import__("__main__"))
print("library imported")
if was_early:
    open(f"warm {rank}", "w").close()
restarts = os.environ["TORCHELASTIC_RESTART_COUNT"]
"""
SSH = """#!/bin/sh
case " $* " in *" -G "*) echo hostname 127.0.0.1; exit ;; esac
for command; do :; done
exec sh -c "$command"
"""


def write(folder: pathlib.Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)
        (folder / name).chmod(0o700)


@pytest.mark.parametrize("words", [["warm.py"], ["--ssh", "./ssh", "-H", "localhost:1,other:2", "-m", "warm"]], ids=["script", "module on two hosts"])
def test_warm_restart(tmp_path: pathlib.Path, words: list[str]) -> None:
    write(tmp_path, {"ssh": SSH, "site-packages/library.py": LIBRARY, "site-packages/configured.py": "import os; setting = os.environ.get('SETTING')"})
    shutil.copy(ROOT / "python/tests/ranks/warm.py", tmp_path)
    env = {**environment(tmp_path), "PYTHONPATH": f"{ROOT}/python:{tmp_path}/site-packages", "PATH": os.path.dirname(sys.executable) + ":" + os.environ["PATH"]}
    command = ["timeout", "60", GORUN, "-np", "2", "--spares", "1", *words, "-x", ""]
    job = subprocess.run(command, cwd=tmp_path, env=env, input="from standard input", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    output = job.stdout
    assert job.returncode == 1 and "restarted 2 of 2 ranks from warm processes" in output, output
    seen = sorted(json.loads(text) for text in re.findall(r"^\[\d\] seen (.*)", output, re.MULTILINE))
    for rank, (cold, warm) in enumerate([seen[:2], seen[2:]]):
        assert cold[:5] == [rank, 0, "0", False, f"{rank}.1"] and warm[:5] == [rank, 1, "1", True, f"{rank}.2"], output
        assert warm[5] == cold[5]
        assert (tmp_path / f"ran {rank}").read_text() == "0\n1\n"
        assert output.count(f"[{rank}] library imported") == 2, output
    assert output.count("[0] ValueError: from standard input") == 1 and "_standby" not in output and "<string>" not in output, output


def test_warm_process_can_join_the_job(tmp_path: pathlib.Path) -> None:
    script = """
import os, time, library
while not os.path.exists("warm 0"):
    time.sleep(0.02)
if os.environ["GORUN_MEMBER"] == "0.1":
    os.kill(os.getpid(), 9)
import gorun.numpy as hvd
hvd.init()
print("sum", hvd.allreduce(7, op=hvd.Sum))
"""
    write(tmp_path, {"train.py": script, "site-packages/library.py": LIBRARY})
    env = {**environment(tmp_path), "PYTHONPATH": f"{ROOT}/python:{tmp_path}/site-packages"}
    job = subprocess.run(["timeout", "60", GORUN, "-np", "1", "--spares", "1", "train.py"], cwd=tmp_path, env=env, capture_output=True, text=True)
    assert job.returncode == 0 and "[0] sum 7" in job.stdout, job.stdout + job.stderr


def test_backend_flag_is_refused_without_the_package(tmp_path: pathlib.Path) -> None:
    write(tmp_path, {"train.py": "print('ran')", "gorun/notes.txt": ""})
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "bare"], check=True)
    env = {**environment(tmp_path), "PYTHONPATH": "", "PYTHON_EXEC": str(tmp_path / "bare/bin/python")}

    def run(program: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([GORUN, "-np", "2", "--backend", "gorun", program], cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120)

    job = run("train.py")
    assert job.returncode == 64 and "ran" not in job.stdout.split(), job.stdout + job.stderr
    assert job.stderr.count(f"needs gorun's Python package, which {tmp_path}/bare/bin/python lacks") == 1, job.stderr
    assert "--backend gorun has an effect only if true starts a Python" in run("true").stderr
    env["PYTHONPATH"] = str(ROOT / "python")
    assert run("train.py").returncode == 0


def test_restart_is_cold_without_the_package(tmp_path: pathlib.Path) -> None:
    script = """
import os, time
print("restart", os.environ["TORCHELASTIC_RESTART_COUNT"])
if os.environ["TORCHELASTIC_RESTART_COUNT"] == "0":
    while not os.path.exists("tried"):
        time.sleep(0.02)
    os.kill(os.getpid(), 9)
"""
    write(tmp_path, {"train.py": script, "other/gorun.py": "open('tried', 'w'); import time; time.sleep(60)"})
    env = {**environment(tmp_path), "PYTHONPATH": str(tmp_path / "other")}
    job = subprocess.run(["timeout", "30", GORUN, "-np", "1", "--spares", "1", "train.py"], cwd=tmp_path, env=env, capture_output=True, text=True)
    assert (job.returncode, job.stdout) == (0, "[0] restart 0\n[0] restart 1\n") and "no warm process was ready" in job.stderr, job.stderr


@pytest.mark.parametrize(
    ("script", "want"),
    [
        ("'doc'\nimport a, b.sub\nN = 3\ndef f(x=N): print(x)\nfrom c import x", "a b.sub c"),
        ("import a, os\nos.environ['X'] = '1'\nimport b", "a os"),
        ("import a\nsetup()\nimport b", "a"),
        ("import a\nif 0:\n  import b\nimport c", "a"),
        ("import missing, a", ""),
        ("import defines, c", "a c"),
        ("import acts, c", "b"),
        ("from own import inner\nimport c", "a b"),
    ],
)
def test_leading_imports(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch, script: str, want: str) -> None:
    write(tmp_path / "site-packages", dict.fromkeys(["a.py", "b/__init__.py", "c.py"], "raise SystemExit"))
    write(tmp_path, {"defines.py": "import a, defines\nclass C: pass", "acts.py": "import b\nprint()", "train.py": script})
    write(tmp_path / "own", {"__init__.py": "import a", "inner.py": "from . import last", "last.py": "import b\nprint()"})
    monkeypatch.setattr(sys, "path", [str(tmp_path), str(tmp_path / "site-packages"), *sys.path])
    for leading in (LeadingImports(path=str(tmp_path / "train.py")), LeadingImports(module="train")):
        assert " ".join(module for module, _ in leading.imports) == want


def at_terminal(folder: pathlib.Path, line: str, answers: list[bytes]) -> str:
    """Runs a line in a shell with job control, and answers each of pdb's prompts once it is shown."""
    (folder / "train.py").write_text("x = 41\nbreakpoint()\nprint('continued')\n")
    pid, terminal = pty.fork()
    if pid == 0:
        os.chdir(folder)
        os.execve("/bin/bash", ["bash", "-mc", line], environment(folder))
    shown, answered = b"", 0
    try:
        while chunk := os.read(terminal, 4096):
            shown += chunk
            if answered < min(shown.count(b"(Pdb)"), len(answers)):
                os.write(terminal, answers[answered])
                answered += 1
    except OSError:  # the last process has closed the terminal
        pass
    os.close(terminal)
    os.waitpid(pid, 0)
    return shown.decode()


def test_breakpoint_at_a_terminal(tmp_path: pathlib.Path) -> None:
    shown = at_terminal(tmp_path, f"timeout 60 {GORUN} -np 1 train.py; echo status $?", [b"p x + 1\n", b"c\n"])
    assert "[0] 42" in shown and "continued" in shown and "status 0" in shown, shown


def test_background_job_reads_no_terminal(tmp_path: pathlib.Path) -> None:
    shown = at_terminal(tmp_path, f"timeout 60 {GORUN} -np 1 sh -c 'cat; echo empty' & wait $!; echo status $?", [])
    assert "[0] empty" in shown and "status 0" in shown, shown
