"""Does a task of the benchmark (see task.go) with torch, transformers and PEFT, on one thread."""

import json
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import torch
import transformers

Task = dict[str, Any]


def load(task: Task) -> torch.nn.Module:
    """Return the model that training starts from."""
    if task["classes"]:
        model = transformers.AutoModelForSequenceClassification.from_pretrained(task["model"], dtype=torch.float32)
    else:
        model = transformers.AutoModelForCausalLM.from_pretrained(task["model"], dtype=torch.float32, use_cache=False)
    if task["lora"]:
        import peft  # only here, so that it costs the other runs no memory

        rank = task["lora"]
        config = peft.LoraConfig(r=rank, lora_alpha=rank, target_modules=["c_attn"], fan_in_fan_out=True)
        model = peft.get_peft_model(model, config)
    return model


def forward(model: Any, task: Task, samples: list[dict[str, list[int]]]) -> tuple[torch.Tensor, torch.Tensor]:
    """Return a row of logits for each target, and the targets."""
    tokens = torch.tensor([s["tokens"] for s in samples])
    mask = tokens != model.config.pad_token_id if task["classes"] else None
    logits = model(input_ids=tokens, attention_mask=mask).logits
    return logits.flatten(0, -2), torch.tensor([s["targets"] for s in samples]).flatten()


def train(task: Task) -> Iterator[dict[str, float]]:
    """Yield a record for each step, and one with the accuracy."""
    model, batch, steps = load(task).train(), task["batch"], task["steps"]
    # The fused update is the default of transformers' Trainer, and torch's fastest.
    optimizer = torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], fused=True)
    began = time.time()
    for step in range(steps):
        optimizer.param_groups[0]["lr"] = task["rate"] * (1 - step / steps)
        samples = task["train"][step * batch : (step + 1) * batch]
        loss = torch.nn.functional.cross_entropy(*forward(model, task, samples))
        loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        ended = time.time()
        yield {"size": 1, "step": step + 1, "began": began, "ended": ended, "loss": loss.item()}
        began = ended
    if test := task["test"]:
        model.eval()
        right = 0
        with torch.inference_mode():
            for at in range(0, len(test), batch):
                logits, targets = forward(model, task, test[at : at + batch])
                right += int((logits.argmax(-1) == targets).sum())
        yield {"accuracy": right / len(test)}


def main() -> None:
    """Do the task whose file is the only argument."""
    torch.set_num_threads(1)
    task = json.loads(Path(sys.argv[1]).read_text())
    with Path(task["log"]).open("a") as log:
        for record in train(task):
            print(json.dumps({"pid": os.getpid(), **record}), file=log, flush=True)


if __name__ == "__main__":
    main()
