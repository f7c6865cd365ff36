"""Runs jobs, and asks TensorBoard or an MLflow server what it has of them. scripts/interop/views starts it."""

from __future__ import annotations

import json
import os
import re
import signal
import socket
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
GORUN = str(ROOT / "bin/gorun")
TABLE = ["../table", "--table", str(ROOT / "examples/table/iris.csv"), "--epochs", "4", "--rate", "0.02"]
# Its rank 0 stops after 100 of 200 steps, until somebody writes to the file "gate".
GATED = ["--epochs", "10", "--victim", "0", "--at", "100", "--fault", "wait", "--gate"]
PATIENCE = 300  # seconds


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"views: {what}:\n got {got}\nwant {want}")
    print("ok:", what, flush=True)


def until(what: str, condition: Callable[[], Any]) -> Any:
    """Waits for a true result. Servers refuse while they start."""
    deadline, error = time.monotonic() + PATIENCE, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, ValueError, LookupError) as e:
            error = e
        time.sleep(0.2)
    sys.exit(f"views: waited in vain for {what}: {error}")


@contextmanager
def started(log: str, *command: str) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a command in the background. It is killed in the end, with its children."""
    with open(log, "wb") as out:
        process = subprocess.Popen(command, stdout=out, stderr=out, start_new_session=True)
    try:
        yield process
    except BaseException:
        print(f"--- {log}\n{Path(log).read_text()[-2000:]}", file=sys.stderr)
        raise
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def gorun(*args: str, status: int | None = 0) -> str:
    done = subprocess.run([GORUN, *args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=PATIENCE)
    if status is not None and done.returncode != status:
        sys.exit(f"views: gorun {' '.join(args)}: status {done.returncode}\n{done.stdout}")
    return done.stdout


def losses(metrics: str) -> list[tuple[int, float]]:
    """The curve in a file of --metrics: the last line of each step counts."""
    lines = [json.loads(line) for line in Path(metrics).read_text().splitlines()]
    return rounded({m["step"]: m["loss"] for m in lines}.items())


def rounded(points: Any) -> list[tuple[int, float]]:
    """Points with the precision that TensorBoard keeps."""
    import numpy

    return [(step, float(numpy.float32(value))) for step, value in points]


def free_port() -> str:
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return str(s.getsockname()[1])


def taken_over(*flags: str, shown: Callable[[], Any]) -> list[tuple[int, float]]:
    """Runs a detached job, and kills its leading coordinator once the view has data. Returns the curve."""
    with ExitStack() as agents:
        join: list[str] = []
        for i in (1, 2, 3):
            agent = agents.enter_context(
                started(f"h{i}.log", GORUN, "agent", "--name", f"h{i}", "--bind", f"127.0.0.{i}", "--port", "0", "--slots", "1", *join)
            )
            agents.callback(agent.wait, PATIENCE)
            agents.callback(agent.terminate)
            join = join or ["--join", until("an agent", lambda: re.findall(r'"addr":"([^"]+)"', gorun("hosts", "--json", status=None))[0])]
        until("three agents", lambda: gorun("hosts", "--json").count('"addr"') == 3)
        here = Path.cwd()
        gorun("--detach", "-np", "3", "--metrics", f"{here}/kept.jsonl", "--verdict", f"{here}/kept.json", *flags, "../train", *GATED, f"{here}/gate")
        agents.callback(stop_coordinators)
        until("the first steps to be shown", shown)
        leader = until("a leader", lambda: re.findall(r"(h\d) \(leader\)", gorun("ps"))[0])
        os.kill(json.loads(next(Path("run/gorun").glob(f"*@{leader}.json")).read_text())["pid"], signal.SIGKILL)
        Path("gate").write_text("")
        until("the verdict", lambda: json.loads(Path("kept.json").read_text())["ok"])
    return sorted(losses("kept.jsonl"))


def stop_coordinators() -> None:
    """Coordinators keep running for ten minutes after their job."""
    for entry in Path("run/gorun").glob("*@h?.json"):
        with suppress(OSError):
            pid = json.loads(entry.read_text())["pid"]
            if os.readlink(f"/proc/{pid}/exe") == GORUN:
                os.kill(pid, signal.SIGTERM)


def tensorboard() -> None:
    gorun("-np", "2", "--tensorboard", "logs/table", "--histograms", "10", "--metrics", "table.jsonl", *TABLE)
    faulty = ["../train", "--epochs", "2", "--victim", "1", "--at", "25", "--fault", "nan-once", "--save", "<b>*x*"]
    gorun(
        "-np",
        "2",
        "--tensorboard",
        "logs/restored",
        "--metrics",
        "restored.jsonl",
        "--checkpoint",
        "ck",
        "--checkpoint-every",
        "10",
        "--on-nan",
        "restore",
        *faulty,
    )
    expect("steps were done twice", len(Path("restored.jsonl").read_text().splitlines()) > 40, True)
    kept = taken_over("--tensorboard", f"{Path.cwd()}/logs/kept", shown=lambda: b"loss" in next(Path("logs/kept").glob("*/*")).read_bytes())
    expect("two coordinators have written", len(list(Path("logs/kept").glob("*/*"))) >= 2 and len(kept) == 200, True)
    for fast in ("true", "false"):  # it has two readers
        port = free_port()
        with started("board.log", sys.executable, "-m", "tensorboard.main", "--logdir", "logs", "--host", "127.0.0.1", "--port", port, "--load_fast", fast):
            read_board(f"http://127.0.0.1:{port}/data/", kept)


def read_board(url: str, kept: list[tuple[int, float]]) -> None:
    def ask(route: str, **query: str) -> Any:
        with urllib.request.urlopen(url + route + "?" + urllib.parse.urlencode(query), timeout=PATIENCE) as answer:
            return json.load(answer)

    def groups() -> Any:
        statuses = ["STATUS_SUCCESS"]
        return ask("plugin/hparams/session_groups", request=json.dumps({"allowedStatuses": statuses, "sliceSize": 10}))["sessionGroups"]

    until("TensorBoard to read three runs to their end", lambda: len(groups()) == 3)
    run = {name.split("/")[0]: name for name in ask("runs")}

    def curve(name: str, tag: str) -> list[tuple[int, float]]:
        return rounded((step, value) for _, step, value in ask("plugin/scalars/scalars", run=run[name], tag=tag))

    expect("the loss", curve("table", "loss"), losses("table.jsonl"))
    expect("the loss after a return to a checkpoint", curve("restored", "loss"), losses("restored.jsonl"))
    expect("the loss of two keepers", curve("kept", "loss"), kept)
    expect("a validation for each epoch", [step for step, _ in curve("table", "accuracy")], [8, 16, 24, 32])
    expect("ranks and times", (curve("table", "gorun/ranks")[-1], curve("table", "gorun.step_ms/compute")[-1][1] > 0), ((32, 2), True))
    counts = {
        tag: [(step, round(sum(n for _, _, n in bins))) for _, step, bins in ask("plugin/histograms/histograms", run=run["table"], tag=tag)]
        for tag in ask("plugin/histograms/tags")[run["table"]]
    }
    expect("histograms", sorted(counts.values()), [[(step, n) for step in (1, 10, 20, 30)] for n in (3, 32, 32 * 3, 4 * 32)])
    (group,) = (g for g in groups() if g["name"] == run["table"])
    expect("hyper-parameters", {name: group["hparams"][name] for name in ("rate", "table", "gorun.np")}, {"rate": 0.02, "table": TABLE[2], "gorun.np": 2})
    expect("their metrics", "gorun.final/accuracy" in [m["name"]["tag"] for m in group["metricValues"]], True)
    text = ask("plugin/text/text", run=run["restored"], tag="gorun.events/end")[-1]["text"]
    expect("events stay text", "&lt;b&gt;*x*" in text, True)


def mlflow() -> None:
    port = free_port()
    os.environ.update(MLFLOW_TRACKING_URI=f"http://127.0.0.1:{port}", MLFLOW_DISABLE_TELEMETRY="true", MLFLOW_SERVER_ENABLE_JOB_EXECUTION="false")
    serve = [sys.executable, "-m", "mlflow", "server", "--backend-store-uri", "sqlite:///mlflow.db", "--host", "127.0.0.1", "--port", port, "--workers", "1"]
    with started("server.log", *serve) as server:
        from mlflow import MlflowClient
        from mlflow.models import Model

        until("MLflow's server", lambda: urllib.request.urlopen(f"http://127.0.0.1:{port}/health", timeout=PATIENCE).read())
        client = MlflowClient()

        def runs() -> Any:
            experiment = client.get_experiment_by_name(os.environ["MLFLOW_EXPERIMENT_NAME"])
            return client.search_runs([experiment.experiment_id]) if experiment else []

        def curve(run: Any, key: str) -> list[tuple[int, float]]:
            return sorted(set(rounded((m.step, m.value) for m in client.get_metric_history(run.info.run_id, key))))

        os.environ["MLFLOW_EXPERIMENT_NAME"] = "iris & co"
        said = gorun("-np", "2", "--metrics", "table.jsonl", *TABLE, "--save", "iris")
        (run,) = runs()
        expect("the run's end and its link", (run.info.status, run.info.run_id in said), ("FINISHED", True))
        expect("parameters", run.data.params, {"table": TABLE[2], "epochs": "4", "rate": "0.02", "save": "iris", "gorun.np": "2"})
        expect("the loss", curve(run, "loss"), losses("table.jsonl"))
        expect("a validation for each epoch", [step for step, _ in curve(run, "accuracy")], [8, 16, 24, 32])
        model = Path(client.download_artifacts(run.info.run_id, "model", "."))
        files = [{f.name: f.read_bytes() for f in folder.iterdir()} for folder in (model, Path("iris/1"))]
        expect("the artifact is the bundle's version, and a model", (files[0] == files[1], "onnx" in Model.load(model).flavors), (True, True))

        os.environ["MLFLOW_EXPERIMENT_NAME"] = "names"
        gorun("-np", "1", "sh", "-c", "exit 3", "--top@1=a", "--top#1=b", "--../x//größe=c", status=3)
        (run,) = runs()
        expect("a failure, and odd names", (run.info.status, sorted(v for k, v in run.data.params.items() if k.startswith("top"))), ("FAILED", ["a", "b"]))

        os.environ["MLFLOW_EXPERIMENT_NAME"] = "kept"
        kept = taken_over(shown=lambda: runs()[0].data.metrics)
        expect("two keepers log one run", [(run.info.status, curve(run, "loss")) for run in runs()], [("FINISHED", kept)])

        os.environ["MLFLOW_EXPERIMENT_NAME"] = "killed"
        with started("job.log", GORUN, "-H", "localhost:2", "../train", *GATED, "gate") as job:
            until("the first steps", lambda: runs()[0].data.metrics)
            os.killpg(server.pid, signal.SIGKILL)
            Path("gate").write_text("")
            status, said = job.wait(PATIENCE), Path("job.log").read_text()
            expect("a server that is killed costs one line", (status, said.count("MLFLOW_TRACKING_URI"), "200 steps done" in said), (0, 1, True))


def main() -> None:
    part, work = sys.argv[1:]
    os.chdir(work)
    os.mkfifo("gate")
    os.mkdir("run", 0o700)
    for name in [name for name in os.environ if name.startswith(("MLFLOW_", "OTEL_", "GORUN_"))]:
        del os.environ[name]
    os.environ.update(XDG_RUNTIME_DIR=f"{work}/run", XDG_STATE_HOME=f"{work}/state", XDG_CONFIG_HOME=f"{work}/config", no_proxy="127.0.0.1")
    {"tensorboard": tensorboard, "mlflow": mlflow}[part]()


if __name__ == "__main__":
    main()
