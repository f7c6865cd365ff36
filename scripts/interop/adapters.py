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

Q: dict[str, Any] = {"target_modules": ["q_proj"]}
# A name begins with that of the base. "grow" adds tokens, "classes" gives the base a new head, and "then" is written
# into adapter_config.json after it was saved.
OWN: dict[str, dict[str, Any]] = {
    "gpt2": {"target_modules": ["c_attn", "c_fc"], "fan_in_fan_out": True, "task_type": "CAUSAL_LM"},
    "gpt2 all biases": {"target_modules": ["c_attn"], "bias": "all"},
    "gpt2 own biases": {"target_modules": ["c_attn"], "bias": "lora_only"},
    "gpt2 grown": {"target_modules": ["c_attn"], "grow": 3},
    "llama": {"target_modules": "all-linear", "use_rslora": True, "rank_pattern": {"v_proj": 3}, "alpha_pattern": {"up_proj": 1}},
    "llama overlapping patterns": Q | {"alpha_pattern": {".*proj": 1, "self_attn.q_proj": 20}},
    "llama head": Q | {"modules_to_save": ["lm_head"]},
    "llama embedding": Q | {"modules_to_save": ["embed_tokens"]},
    "llama both grown": Q | {"modules_to_save": ["embed_tokens", "lm_head"], "grow": 3},
    "llama head grown": Q | {"modules_to_save": ["lm_head"], "grow": 3},
    "llama kept tied": Q | {"modules_to_save": ["embed_tokens"], "ensure_weight_tying": True},
    "llama adapted head": {"target_modules": ["q_proj", "lm_head"]},
    "llama2 grown": Q | {"grow": 3},
    "llama2 adapted head": {"target_modules": ["lm_head"]},
    "llama fewer targets": {"target_modules": ["q_proj", "v_proj"], "then": {"target_modules": r".*\.v_proj"}},
    "llama fewer layers": Q | {"then": {"layers_to_transform": 1}},
    "llama excluded": Q | {"then": {"exclude_modules": ["0.self_attn.q_proj"]}},
    "distilbert-classifier": {"target_modules": ["q_lin"], "task_type": "SEQ_CLS"},
    "distilbert new head": {"target_modules": ["q_lin"], "task_type": "SEQ_CLS", "classes": 3},
} | {f"llama {kind}": Q | {"init_lora_weights": kind} for kind in ("gaussian", "orthogonal", "eva", "mica", "nora")}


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


def supported(settings: dict[str, Any]) -> bool:
    """Whether the installed PEFT has the initialisation that the settings ask for."""
    return str(settings.get("init_lora_weights", "")) in str(peft.LoraConfig.__dataclass_fields__["init_lora_weights"].type)


def made(base: Path, folder: Path, settings: dict[str, Any]) -> torch.nn.Module:
    """Saves random adapters, and returns what PEFT loads from their folder."""
    grow, classes, then = settings.pop("grow", 0), settings.pop("classes", 0), settings.pop("then", {})

    def fresh() -> Any:
        model: Any = hf.AutoModelForSequenceClassification.from_pretrained(base, num_labels=classes) if classes else whole(base)
        if grow:
            model.resize_token_embeddings(model.config.vocab_size + grow, mean_resizing=False)
        return model

    own = peft.get_peft_model(fresh(), peft.LoraConfig(r=2, lora_alpha=5, **settings))
    for name, weight in own.named_parameters():
        if weight.requires_grad or "lora_" in name:
            torch.nn.init.normal_(weight, std=0.2)
    own.save_pretrained(str(folder))
    config = folder / "adapter_config.json"
    config.write_text(json.dumps(json.loads(config.read_text()) | then))
    return peft.PeftModel.from_pretrained(fresh(), folder)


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
        if supported(settings):
            own = made(models / name.split()[0], folder / "peft" / name, dict(settings))
            answers["peft/" + name] = answer(own, numbers)
    (folder / "answers.json").write_text(json.dumps(answers))


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
