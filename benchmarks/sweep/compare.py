"""Compares gorun sweep with Optuna on Fashion-MNIST, for equal processor time, and measures a trial's overhead.

    make build && pip install optuna && apt-get install dataset-fashion-mnist
    python3 benchmarks/sweep/compare.py --seeds 8 >sweep.csv
    python3 benchmarks/sweep/compare.py --overhead

Both search the flags of main.go, one trial at a time. Optuna runs that program without a launcher, and
kills a trial that it prunes. It begins trials until it has used the processor time of gorun's sweep.
"""

from __future__ import annotations

import argparse
import gzip
import json
import math
import os
import pathlib
import resource
import struct
import subprocess
import tempfile

import optuna

ROOT = pathlib.Path(__file__).resolve().parents[2]
FASHION = pathlib.Path("/usr/share/datasets/fashion-mnist")
TRIALS, EPOCHS = 30, 27
RANGES = ["--lr", "0.001..1log", "--momentum", "0.0..0.99", "--decay", "1e-6..0.01log", "--hidden", "32,64,128"]


def processor_seconds() -> float:
    """Returns the time of this process, and of all that it has waited for."""
    return sum(used.ru_utime + used.ru_stime for used in map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN)))


def prepare(work: pathlib.Path, samples: int) -> list[str]:
    """Builds the program and writes the first samples of the training set. Returns the program's command."""
    for name, file, shape in (("images", "train-images-idx3", (samples, 28, 28)), ("labels", "train-labels-idx1", (samples,))):
        header = struct.pack(f">{1 + len(shape)}I", 0x800 + len(shape), *shape)
        with gzip.open(FASHION / f"{file}-ubyte.gz") as packed:
            (work / name).write_bytes(header + packed.read(len(header) + math.prod(shape))[len(header) :])
    subprocess.run(["go", "build", "-o", work / "train", "./benchmarks/sweep"], cwd=ROOT, env={**os.environ, "CGO_ENABLED": "0"}, check=True)
    return [str(work / "train"), "--data", str(work)]


def by_gorun(gorun: str, program: list[str], *flags: str) -> tuple[float, int, int]:
    """Returns the best loss of a sweep, its trials, and their epochs."""
    with tempfile.TemporaryDirectory() as folder:
        command = [gorun, "sweep", "--json", "--dir", folder, "-H", "localhost:1", "--trials", str(TRIALS), "--minimize", "val_loss"]
        done = subprocess.run([*command, *flags, *program, *RANGES], capture_output=True, text=True)
    if done.returncode:
        raise SystemExit(done.stderr)
    result = json.loads(done.stdout)
    return result["best"]["value"], len(result["trials"]), sum(trial["epochs"] for trial in result["trials"])


def by_optuna(program: list[str], seed: int, seconds: float) -> tuple[float, int, int]:
    """Returns the same of Optuna's TPE with successive halving at the same epochs."""

    def objective(trial: optuna.Trial) -> float:
        trial.suggest_float("lr", 0.001, 1, log=True)
        trial.suggest_float("momentum", 0, 0.99)
        trial.suggest_float("decay", 1e-6, 0.01, log=True)
        trial.suggest_categorical("hidden", [32, 64, 128])
        command = program + [f"--{name}={value}" for name, value in trial.params.items()]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as process:
            for epoch, line in enumerate(process.stdout or (), 1):
                trial.report(float(line), epoch)
                if epoch == EPOCHS:
                    return float(line)
                if trial.should_prune():
                    process.kill()
                    break
        raise optuna.TrialPruned  # or it has diverged

    until = processor_seconds() + seconds
    pruner = optuna.pruners.SuccessiveHalvingPruner(min_resource=1, reduction_factor=3)
    study = optuna.create_study(sampler=optuna.samplers.TPESampler(seed=seed), pruner=pruner)
    while processor_seconds() < until:
        study.optimize(objective, n_trials=1)
    return study.best_value, len(study.trials), sum(len(trial.intermediate_values) for trial in study.trials)


def compare(gorun: str, program: list[str], seeds: range) -> None:
    print("tool,seed,best_val_loss,trials,epochs,processor_seconds", flush=True)
    for seed in seeds:
        began = processor_seconds()
        ours = by_gorun(gorun, program, "--asha", f"1:{EPOCHS}", "--seed", str(seed))
        spent = processor_seconds() - began
        print("gorun,{},{:.4f},{},{},{:.1f}".format(seed, *ours, spent), flush=True)
        theirs = by_optuna(program, seed, spent)
        print("optuna,{},{:.4f},{},{},{:.1f}".format(seed, *theirs, processor_seconds() - began - spent), flush=True)


def overhead(gorun: str, program: list[str]) -> None:
    """Prints all processor time of sweeps whose epochs take next to none, so the program's starts count too."""
    for flags in ((), ("--asha", f"1:{EPOCHS}")):
        began = processor_seconds()
        by_gorun(gorun, program, *flags)
        print(f"{(processor_seconds() - began) / TRIALS:.3f} s a trial", *flags)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--gorun", default=str(ROOT / "bin" / "gorun"))
    parser.add_argument("--seeds", type=int, default=8)
    parser.add_argument("--samples", type=int, default=10000, help="of which a fifth validate")
    parser.add_argument("--overhead", action="store_true")
    args = parser.parse_args()
    optuna.logging.set_verbosity(optuna.logging.ERROR)
    with tempfile.TemporaryDirectory() as work:
        if args.overhead:
            overhead(args.gorun, prepare(pathlib.Path(work), 80))
        else:
            compare(args.gorun, prepare(pathlib.Path(work), args.samples), range(1, args.seeds + 1))


if __name__ == "__main__":
    main()
