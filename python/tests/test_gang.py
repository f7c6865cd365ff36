"""gorun in torchrun's place."""

from __future__ import annotations

import os
import pathlib
import pty
import re
import subprocess
import sys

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
    assert (tmp_path / "log").read_text() == "its own"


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
