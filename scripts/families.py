#!/usr/bin/env python3
"""families.py tiny FOLDER | real FILE [N]: writes what transformers and timm compute, for the tests of families.

tiny writes a small random model of each family, and beside its folder a batch with its logits and gradients:
FOLDER is internal/compute/family/testdata. real writes N logits (2,000; 0 means all) of each of the hub's models: FILE is
worker/pretrained/testdata/real.safetensors. Needs torch, transformers and timm."""

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

import timm
import torch
import transformers as hf
from safetensors.torch import load_file, save_file

LLAMA: dict[str, Any] = {
    "vocab_size": 48,
    "hidden_size": 16,
    "intermediate_size": 24,
    "num_hidden_layers": 2,
    "num_attention_heads": 4,
    "num_key_value_heads": 2,
    "max_position_embeddings": 128,
    "bos_token_id": 1,
    "eos_token_id": 2,
}
GPT2: dict[str, Any] = {
    "vocab_size": 272,
    "n_embd": 16,
    "n_layer": 2,
    "n_head": 2,
    "n_positions": 128,
    "bos_token_id": 2,
    "eos_token_id": 2,
    "embd_pdrop": 0,
    "attn_pdrop": 0,
    "resid_pdrop": 0,
}
ENCODER: dict[str, Any] = {
    "hidden_size": 16,
    "intermediate_size": 24,
    "num_hidden_layers": 2,
    "num_attention_heads": 2,
    "hidden_dropout_prob": 0,
    "attention_probs_dropout_prob": 0,
}
BERT = ENCODER | {"vocab_size": 48, "max_position_embeddings": 32}
DISTILBERT: dict[str, Any] = {
    "vocab_size": 48,
    "max_position_embeddings": 32,
    "dim": 16,
    "hidden_dim": 24,
    "n_layers": 2,
    "n_heads": 2,
    "dropout": 0,
    "attention_dropout": 0,
    "seq_classif_dropout": 0,
}
RESNET: dict[str, Any] = {"embedding_size": 4, "hidden_sizes": [8, 16], "depths": [2, 1], "image_size": 16}
CLASSES: dict[str, Any] = {"id2label": {0: "red", 1: "green", 2: "blue"}}
LLAMA3 = {
    "rope_type": "llama3",
    "rope_theta": 500.0,
    "factor": 8.0,
    "low_freq_factor": 1.0,
    "high_freq_factor": 4.0,
    "original_max_position_embeddings": 64,
}
LINEAR = {"rope_type": "linear", "rope_theta": 10000.0, "factor": 2.0}
TIED: dict[str, Any] = {"tie_word_embeddings": True}
TINY: dict[str, tuple[Any, dict[str, Any]]] = {
    "gpt2": (hf.GPT2LMHeadModel, GPT2),
    "gpt2-classifier": (hf.GPT2ForSequenceClassification, GPT2 | CLASSES | {"vocab_size": 48, "pad_token_id": 0}),
    "llama": (hf.LlamaForCausalLM, LLAMA | TIED | {"vocab_size": 272}),
    "llama2": (
        hf.LlamaForCausalLM,
        LLAMA | {"num_key_value_heads": 4, "rope_parameters": LINEAR, "attention_bias": True, "mlp_bias": True},
    ),
    "llama3": (hf.LlamaForCausalLM, LLAMA | {"head_dim": 8, "rope_parameters": LLAMA3, "eos_token_id": [2, 4]}),
    "llama-classifier": (hf.LlamaForSequenceClassification, LLAMA | CLASSES | {"pad_token_id": 0}),
    "mistral": (hf.MistralForCausalLM, LLAMA | {"sliding_window": 5}),
    "qwen2": (hf.Qwen2ForCausalLM, LLAMA | {"use_sliding_window": True, "sliding_window": 4, "max_window_layers": 1}),
    "qwen3": (hf.Qwen3ForCausalLM, LLAMA | TIED | {"head_dim": 8, "num_key_value_heads": 1}),
    "bert": (hf.BertForMaskedLM, BERT),
    "bert-classifier": (hf.BertForSequenceClassification, BERT | CLASSES),
    "distilbert": (hf.DistilBertForMaskedLM, DISTILBERT),
    "distilbert-classifier": (hf.DistilBertForSequenceClassification, DISTILBERT | CLASSES),
    "vit": (hf.ViTForImageClassification, ENCODER | CLASSES | {"image_size": 12, "patch_size": 4}),
    "resnet": (hf.ResNetForImageClassification, RESNET | CLASSES),
    "resnet-basic": (hf.ResNetForImageClassification, RESNET | CLASSES | {"layer_type": "basic"}),
}
TIMM = {"timm-resnet18": ("resnet18", [4, 4, 8, 8]), "timm-resnet50": ("resnet50", [2, 2, 4, 4])}
REAL: dict[str, Any] = {
    "openai-community/gpt2": hf.AutoModelForCausalLM,
    "distilbert/distilgpt2": hf.AutoModelForCausalLM,
    "HuggingFaceTB/SmolLM2-135M-Instruct": hf.AutoModelForCausalLM,
    "google-bert/bert-base-uncased": hf.AutoModelForMaskedLM,
    "distilbert/distilbert-base-uncased-finetuned-sst-2-english": hf.AutoModelForSequenceClassification,
    "google/vit-base-patch16-224": hf.AutoModelForImageClassification,
    "microsoft/resnet-50": hf.AutoModelForImageClassification,
    "timm/resnet18.a1_in1k": None,
}
SEPARATOR = 3


def randomize(model: torch.nn.Module) -> None:
    """Gives every tensor values that matter: new biases are all 0, and new gains all 1."""
    for name, x in model.state_dict().items():
        if name.endswith("running_var") or (x.dim() == 1 and name.endswith("weight")):
            x.uniform_(0.7, 1.3)
        elif x.is_floating_point():
            x.normal_(0, x[0].numel() ** -0.5 if x.dim() == 4 else 0.25)


def texts(config: Any) -> dict[str, torch.Tensor]:
    """Three rows of 12 tokens, two of them with padding at the end. BERT's first two are pairs."""
    ids = torch.randint(5, config.vocab_size, (3, 12))
    mask = torch.arange(12) < torch.tensor([[12], [9], [4]])
    batch = {"input_ids": ids, "attention_mask": mask.long()}
    if config.model_type == "bert":
        ids[0, 4] = ids[0, 11] = ids[1, 2] = ids[1, 8] = ids[2, 3] = SEPARATOR
        batch["token_type_ids"] = ((torch.arange(12) > torch.tensor([[4], [2], [3]])) & mask).long()
    ids[~mask] = 0
    return batch


def logits(model: Any, batch: dict[str, torch.Tensor]) -> torch.Tensor:
    """The outputs of a model of transformers or of timm."""
    out: torch.Tensor = model(**batch).logits if isinstance(model, hf.PreTrainedModel) else model(*batch.values())
    return out


def learn(model: Any, batch: dict[str, torch.Tensor]) -> dict[str, torch.Tensor]:
    """A batch and its logits in evaluation. Each parameter becomes its gradient of the mean loss over the targets."""
    # No token of a decoder sees the padding after it. Without a mask, the padding's own logits are comparable too.
    plain = {"input_ids": batch["input_ids"]} if "input_ids" in batch and model.can_generate() else batch
    out = logits(model.eval(), plain).detach()
    target = torch.randint(out.shape[-1], out.shape[:-1])
    if target.dim() == 2:
        target[batch["attention_mask"] == 0] = -100
    torch.nn.functional.cross_entropy(logits(model.train(), batch).flatten(0, -2), target.flatten()).backward()
    for p in model.parameters():
        p.data.copy_(p.grad)
    return {"input": next(iter(batch.values())).float(), "target": target.float(), "logits": out.contiguous()}


def keep(path: Path, batch: dict[str, torch.Tensor], tensors: dict[str, torch.Tensor]) -> None:
    """Writes a batch and the gradients among tensors."""
    gradients = {name: x for name, x in tensors.items() if "running_" not in name and x.is_floating_point()}
    save_file(batch | gradients, f"{path}.safetensors")


def tiny(folder: Path) -> None:
    """Writes the small models."""
    for name, (kind, settings) in TINY.items():
        torch.manual_seed(1)
        model = kind(kind.config_class(**settings))
        randomize(model)
        model.save_pretrained(folder / name)
        (folder / name / "generation_config.json").unlink(missing_ok=True)
        side = settings.get("image_size")
        batch = learn(model, {"pixel_values": torch.randn(3, 3, side, side)} if side else texts(model.config))
        with tempfile.TemporaryDirectory() as scratch:  # only a saved file has the names that files have
            model.save_pretrained(scratch)
            keep(folder / name, batch, load_file(f"{scratch}/model.safetensors"))
    for name, (architecture, channels) in TIMM.items():
        torch.manual_seed(1)
        arguments: dict[str, Any] = {"layers": [1, 2, 1, 1], "channels": channels, "in_chans": 1}
        model = timm.create_model(architecture, num_classes=3, **arguments)
        randomize(model)
        (folder / name).mkdir(exist_ok=True)
        config = {"architecture": architecture, "num_classes": 3, "model_args": arguments}
        config["pretrained_cfg"] = {"input_size": [1, 40, 40]}
        (folder / name / "config.json").write_text(json.dumps(config, indent=2) + "\n")
        save_file(model.state_dict(), folder / name / "model.safetensors")
        keep(folder / name, learn(model, {"x": torch.randn(3, 1, 40, 40)}), model.state_dict())


def real(file: Path, most: int) -> None:
    """Writes the inputs of the hub's models and every n-th logit. The image is a formula, which the test has too."""
    tensors = {}
    for name, kind in REAL.items():
        model = kind.from_pretrained(name, dtype=torch.float32) if kind else timm.create_model(f"hf-hub:{name}", True)
        if kind in (None, hf.AutoModelForImageClassification):
            batch = {"pixel_values": (torch.arange(3 * 224 * 224) * 7 % 251 / 128 - 1).reshape(1, 3, 224, 224)}
        else:
            tokenizer = hf.AutoTokenizer.from_pretrained(name)
            text = "It was a bright cold day, and the film that we saw was far better than the book."
            if tokenizer.sep_token:
                batch = dict(tokenizer(text, "Nobody left.", padding="max_length", max_length=32, return_tensors="pt"))
            else:
                batch = dict(tokenizer(text, return_tensors="pt"))
            if model.config.model_type != "bert":
                batch.pop("token_type_ids", None)
            tensors[f"{name}:input"] = batch["input_ids"].float()
        with torch.no_grad():
            out = logits(model.eval(), batch).flatten()
        every = len(out) // most + 1 if most else 1
        tensors |= {f"{name}:logits": out[::every].clone(), f"{name}:every": torch.tensor([float(every)])}
        if "gpt2" in name:  # whose logits are so large that torch's own rounding is about 1e-4
            with torch.no_grad():
                exact = logits(model.double(), batch).flatten()
            tensors[f"{name}:rounding"] = (out - exact).abs().max().float().reshape(1)
    save_file(tensors, file)


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1] == "tiny":
        tiny(Path(sys.argv[2]))
    elif len(sys.argv) in (3, 4) and sys.argv[1] == "real":
        real(Path(sys.argv[2]), int(sys.argv[3]) if sys.argv[3:] else 2000)
    else:
        sys.exit(__doc__)
