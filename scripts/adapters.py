#!/usr/bin/env python3
"""adapters.py FOLDER MODELS: the side of transformers and PEFT in TestPeersReadAndWrite.

It loads each model and each folder of adapters that gorun has saved in FOLDER/*/, and saves adapters of its own for
some of MODELS in FOLDER/peft/. What all of them answer to FOLDER/input.json goes to FOLDER/answers.json."""

import json
import sys
from pathlib import Path
from typing import Any

import peft
import torch
import transformers as hf

OWN: dict[str, dict[str, Any]] = {
    "gpt2": {"target_modules": ["c_attn", "c_fc"], "fan_in_fan_out": True, "task_type": "CAUSAL_LM"},
    "llama": {"target_modules": "all-linear", "use_rslora": True, "rank_pattern": {"v_proj": 3}, "alpha_pattern": {"up_proj": 1}},
    "distilbert-classifier": {"target_modules": ["q_lin"], "task_type": "SEQ_CLS"},
}


def whole(folder: Path) -> torch.nn.Module:
    """A model by the class that its config.json names. Each of its tensors must be in the file, and no other."""
    architecture = json.loads((folder / "config.json").read_text())["architectures"][0]
    model, found = getattr(hf, architecture).from_pretrained(folder, output_loading_info=True)
    if any(found.values()):
        sys.exit(f"{folder}: {found}")
    return model


def adapted(folder: Path) -> torch.nn.Module:
    base = json.loads((folder / "adapter_config.json").read_text())["base_model_name_or_path"]
    classes = json.loads((folder / "gorun.json").read_text()).get("classes")
    if not classes:
        return peft.PeftModel.from_pretrained(whole(Path(base)), folder)
    kind = hf.AutoModelForImageClassification if base.endswith("vit") else hf.AutoModelForSequenceClassification
    return peft.PeftModel.from_pretrained(kind.from_pretrained(base, num_labels=len(classes), ignore_mismatched_sizes=True), folder)


def answer(model: Any, numbers: list[float]) -> list[float]:
    with torch.no_grad():
        if hasattr(model.config, "num_channels"):
            side = getattr(model.config, "image_size", 224)
            pixels = torch.tensor(numbers[: model.config.num_channels * side * side]).float().reshape(1, -1, side, side)
            return model.eval()(pixel_values=pixels).logits.flatten().tolist()
        return model.eval()(input_ids=torch.tensor([numbers[:8]]).long()).logits.flatten().tolist()


def main(folder: Path, models: Path) -> None:
    hf.logging.set_verbosity_error()
    hf.logging.disable_progress_bar()
    numbers = json.loads((folder / "input.json").read_text())
    answers = {}
    for saved in folder.glob("*/*"):
        model = whole(saved) if (saved / "config.json").exists() else adapted(saved)
        answers[str(saved.relative_to(folder))] = answer(model, numbers)
    torch.manual_seed(1)
    for name, settings in OWN.items():
        own = peft.get_peft_model(whole(models / name), peft.LoraConfig(r=2, lora_alpha=5, **settings))
        for weight in own.parameters():
            if weight.requires_grad:
                torch.nn.init.normal_(weight, std=0.2)
        own.save_pretrained(str(folder / "peft" / name))
        answers["peft/" + name] = answer(own, numbers)
    (folder / "answers.json").write_text(json.dumps(answers))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
