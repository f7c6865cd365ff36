"""Compares gorun serve with ONNX Runtime on long inputs: time, peak memory and outputs. served.sh runs it.

usage: served.py GORUN DIRECTORY [ROUNDS]

Each engine has a process of its own and one thread. They take turns, and the table has the median times.
"""

import http.client
import json
import multiprocessing
import os
import re
import shutil
import socket
import statistics
import subprocess
import sys
import time
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any

import numpy as np

Inputs = dict[str, np.ndarray]
TOKEN_INPUTS = ["input_ids", "attention_mask", "token_type_ids"]
SIZES = {"BERT-base": 512, "MiniLM": 512, "ResNet-50": 640}


def export(directory: Path) -> None:
    """Writes the three models as ONNX files with dynamic sizes."""
    import torch
    import transformers
    from huggingface_hub import hf_hub_download

    class Logits(torch.nn.Module):  # type: ignore[misc]
        def __init__(self, model: Any, names: list[str]) -> None:
            super().__init__()
            self.model, self.names = model, names

        def forward(self, *inputs: Any) -> Any:
            return self.model(**dict(zip(self.names, inputs))).logits

    def write(name: str, model: Any, inputs: dict[str, Any], axes: dict[int, str]) -> None:
        torch.onnx.export(
            Logits(model, list(inputs)).eval(),
            tuple(inputs.values()),
            directory / f"{name}.onnx",
            input_names=list(inputs),
            output_names=["logits"],
            dynamic_axes=dict.fromkeys(inputs, axes) | {"logits": {0: "rows"}},
            opset_version=17,
            dynamo=False,
        )

    shutil.copy(hf_hub_download("Xenova/all-MiniLM-L6-v2", "onnx/model.onnx"), directory / "MiniLM.onnx")
    bert = transformers.AutoModelForSequenceClassification.from_pretrained("google-bert/bert-base-uncased")
    tokens = {name: torch.from_numpy(x) for name, x in inputs_of("BERT-base", 16).items()}
    write("BERT-base", bert, tokens, {0: "rows", 1: "length"})
    resnet = transformers.AutoModelForImageClassification.from_pretrained("microsoft/resnet-50")
    write("ResNet-50", resnet, {"pixel_values": torch.ones(1, 3, 224, 224)}, {0: "rows", 2: "height", 3: "width"})


def inputs_of(name: str, size: int) -> Inputs:
    """Returns one random row. A text ends with an eighth of padding."""
    random = np.random.default_rng(size)
    if name == "ResNet-50":
        return {"pixel_values": random.normal(size=(1, 3, size, size)).astype(np.float32)}
    ids = random.integers(1000, 30000, (1, size))
    mask = (np.arange(size) < size - size // 8).astype(np.int64)[None]
    return dict(zip(TOKEN_INPUTS, (ids, mask, 0 * ids)))


def mebibytes(pid: int, field: str) -> int:
    return int(re.findall(field + r":\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]) >> 10


def run_onnxruntime(path: Path, pipe: Connection) -> None:
    """Sends the interpreter's own memory, and then answers inputs with the output and its time."""
    import onnxruntime

    pipe.send(mebibytes(os.getpid(), "VmRSS"))
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = 1
    session = onnxruntime.InferenceSession(path, options)
    while inputs := pipe.recv():
        start = time.perf_counter()
        output = session.run(None, inputs)[0]
        pipe.send((output.ravel(), time.perf_counter() - start))


def infer(port: int, name: str, inputs: Inputs) -> tuple[np.ndarray, float]:
    """Sends a binary Open Inference Protocol request, and returns the output and the time until it has arrived."""
    types = {"float32": "FP32", "int64": "INT64"}
    described = [{"name": k, "shape": x.shape, "datatype": types[x.dtype.name], "parameters": {"binary_data_size": x.nbytes}} for k, x in inputs.items()]
    head = json.dumps({"inputs": described, "parameters": {"binary_data_output": True}}).encode()
    body, length = head + b"".join(x.tobytes() for x in inputs.values()), "Inference-Header-Content-Length"
    connection, start = http.client.HTTPConnection("127.0.0.1", port), time.perf_counter()
    connection.request("POST", f"/v2/models/{name}/infer", body, {length: str(len(head))})
    response = connection.getresponse()
    answer = response.read()
    if response.status != 200:
        sys.exit(f"{name}: {answer.decode()}")
    return np.frombuffer(answer[int(response.headers[length]) :], np.float32), time.perf_counter() - start


def serve(gorun: str, bundle: Path) -> tuple[subprocess.Popen[str], int]:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    command = [gorun, "serve", str(bundle), "--port", str(port), "--threads", "1", "--workers", "1"]
    server = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
    assert server.stderr
    if not any(f":{port}" in line for line in server.stderr):
        sys.exit(f"gorun serve {bundle} failed")
    return server, port


def compare(gorun: str, directory: Path, name: str, rounds: int) -> str:
    """Returns a line of the table."""
    path, bundle, size = directory / f"{name}.onnx", directory / name, SIZES[name]
    if not bundle.exists():
        subprocess.run([gorun, "bundle", "add", path, bundle], check=True, stdout=subprocess.DEVNULL)
    context = multiprocessing.get_context("spawn")
    pipe, other_end = context.Pipe()
    peer = context.Process(target=run_onnxruntime, args=(path, other_end), daemon=True)
    peer.start()
    assert peer.pid
    interpreter = pipe.recv()
    server, port = serve(gorun, bundle)
    try:
        inputs, ours, theirs = inputs_of(name, size), [], []
        for _ in range(rounds):
            ours.append(infer(port, name, inputs))
            pipe.send(inputs)
            theirs.append(pipe.recv())
        peak, peer_peak = mebibytes(server.pid, "VmHWM"), mebibytes(peer.pid, "VmHWM") - interpreter
        pipe.send(None)
        for shorter in range(size - 1, size - 40, -1):
            infer(port, name, inputs_of(name, shorter))
        later_peak = mebibytes(server.pid, "VmHWM")
    finally:
        server.kill()
    ms, peer_ms = (1000 * statistics.median(seconds for _, seconds in runs) for runs in (ours, theirs))
    difference = abs(ours[0][0] - theirs[0][0]).max() / abs(theirs[0][0]).max()
    return f"{name},{size},{ms:.0f},{peer_ms:.0f},{peak},{peer_peak},{later_peak},{difference:.0e}"


def main() -> None:
    gorun, directory, rounds = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3]) if sys.argv[3:] else 9
    if not all((directory / f"{name}.onnx").exists() for name in SIZES):
        export(directory)
    print("model,size,gorun_ms,onnxruntime_ms,gorun_mib,onnxruntime_mib,gorun_mib_40_sizes,difference")
    for name in SIZES:
        print(compare(gorun, directory, name, rounds), flush=True)


if __name__ == "__main__":
    main()
