#!/usr/bin/env python3
"""settings.py [FOLDER]: writes the settings that the installed transformers knows, and what it makes of some.

The tests named Test...OfTransformers read the three files: from FOLDER if GORUN_TEST_SETTINGS names it. Without FOLDER
the files replace those in the packages' testdata. Run it from the top of the repository."""

import gzip
import json
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import torch
import transformers as hf

Case = dict[str, Any]

MODELS = Path("internal/compute/family/testdata")
TOKENIZERS = Path("worker/data/tokens/testdata")
FAMILIES = ["bert", "distilbert", "gpt2", "llama", "mistral", "qwen2", "qwen3", "resnet", "vit"]

PROMPT, MOST = [14, 13, 2, 4], 24
TEXTS = ["Café Über THE rain 大学", " a leading space", "one<s>two </s> three<new> four <new>five <mask> there"]
NEW: Case = {"content": "<new>", "lstrip": True, "rstrip": True, "normalized": False, "single_word": False, "special": True}


def configs() -> list[Case]:
    """Each family's config.json with every key, also those that save_pretrained leaves out at their defaults."""
    every = [hf.AutoConfig.for_model(family) for family in FAMILIES]
    return [config.to_dict() | json.loads(config.to_json_string()) for config in every]


def continued(file: str, settings: Case) -> Case:
    """The greedy tokens of a tiny model, with settings added to one of its files."""
    with tempfile.TemporaryDirectory() as scratch:
        path = Path(shutil.copytree(MODELS / "llama3", Path(scratch, "model")), file)
        text = json.dumps((json.loads(path.read_text()) if path.exists() else {"eos_token_id": [2, 4]}) | settings)
        path.write_text(text)
        model: Any = hf.AutoModelForCausalLM.from_pretrained(path.parent)
        tokens = model.generate(torch.tensor([PROMPT]), max_new_tokens=MOST, do_sample=False)[0, len(PROMPT) :].tolist()
    return {"file": file, "text": text, "prompt": PROMPT, "most": MOST, "tokens": tokens}


def generations() -> list[Case]:
    """Every key at its default, and then settings that each change the text."""
    file = "generation_config.json"
    plain = continued(file, hf.GenerationConfig().to_dict() | {"eos_token_id": [2, 4]})
    free = plain["tokens"]
    early: Case = {"eos_token_id": free[2]}
    changes: list[Case] = [
        {"repetition_penalty": 1.3},
        {"repetition_penalty": 0.5},
        {"suppress_tokens": [free[1], 1000]},
        {"begin_suppress_tokens": free[:2]},
        {"bad_words_ids": [free[2:4], [free[7]]]},
        {"bad_words_ids": [[PROMPT[-1], free[0]]]},
        {"no_repeat_ngram_size": 1},
        {"no_repeat_ngram_size": 2},
        early | {"bad_words_ids": [[free[2]]]},
        early | {"min_new_tokens": 2},
        early | {"min_new_tokens": 3},
        early | {"min_length": len(PROMPT) + 3},
    ]
    cases = [continued(file, settings) for settings in changes]
    cases += [continued("config.json", s) for s in ({"repetition_penalty": 1.3}, {"original_max_position_embeddings": 4})]
    if same := [case["text"] for case in cases if case["tokens"] == free]:
        sys.exit(f"these settings change nothing, so they test nothing: {same}")
    return [plain, *cases]


def tokenized(base: str, files: dict[str, Any], saved: bool = False) -> Case:
    """What a tokenizer.json of the tests gives beside other files, or beside those that transformers then saves."""
    with tempfile.TemporaryDirectory() as scratch:
        Path(scratch, "tokenizer.json").write_bytes(gzip.decompress((TOKENIZERS / f"{base}.json.gz").read_bytes()))
        for name, content in files.items():
            Path(scratch, name).write_text(json.dumps(content))
        tokenizer: Any = hf.AutoTokenizer.from_pretrained(scratch)
        if saved:
            tokenizer.save_pretrained(Path(scratch, "saved"))
            files = {p.name: json.loads(p.read_text()) for p in Path(scratch, "saved").glob("*.json")}
            files["tokenizer.json"]["model"] |= {key: None for key in ("vocab", "merges") if key in files["tokenizer.json"]["model"]}
            files["steps"] = files.pop("tokenizer.json")
    tokens = [tokenizer.encode(text) for text in TEXTS]
    cut = tokenizer.encode(TEXTS[0], truncation=True, max_length=4)
    return {"base": base, "files": files, "texts": TEXTS, "tokens": tokens, "cut": cut}


def tokenizers() -> list[Case]:
    """Each class with the keys that it saves, and then settings that contradict tokenizer.json."""

    def config(kind: str, **settings: Any) -> dict[str, Any]:
        names = {"unk": "<unk>", "bos": "<s>", "eos": "</s>", "cls": "<s>", "sep": "</s>", "pad": "<pad>"} | ({"mask": "<mask>"} if "Bert" in kind else {})
        return {"tokenizer_config.json": {"tokenizer_class": kind, **{f"{k}_token": v for k, v in names.items()}, **settings}}

    def size(base: str) -> int:
        file = json.loads(gzip.decompress((TOKENIZERS / f"{base}.json.gz").read_bytes()))
        return len(set(file["model"]["vocab"]) | {token["content"] for token in file["added_tokens"]})

    generic = "PreTrainedTokenizerFast"
    classes = {"uncased": "BertTokenizer", "gpt2": "GPT2Tokenizer", "qwen": "Qwen2Tokenizer", "mistral": "LlamaTokenizer", "llama3": generic}
    return [tokenized(base, config(kind), saved=True) for base, kind in classes.items()] + [
        tokenized("uncased", config("BertTokenizer", do_lower_case=False)),
        tokenized("uncased", config("BertTokenizerFast", strip_accents=False, tokenize_chinese_chars=False)),
        tokenized("uncased", config(generic, do_lower_case=False, truncation_side="left")),
        tokenized("cased", config("DistilBertTokenizer", do_lower_case=True)),
        tokenized("gpt2", config("GPT2Tokenizer", add_prefix_space=True, add_bos_token=True)),
        tokenized("gpt2", config(generic, added_tokens_decoder={size("gpt2"): NEW})),
        tokenized("gpt2", config(generic) | {"added_tokens.json": {"<new>": size("gpt2")}}),
        tokenized("gpt2", config(generic) | {"special_tokens_map.json": {"eos_token": "he", "additional_special_tokens": ["a"]}}),
        tokenized("llama2", config("LlamaTokenizer", legacy=False)),
        tokenized("llama2", config("LlamaTokenizer", legacy=True)),
        tokenized("mistral", config("LlamaTokenizer", add_prefix_space=False)),
    ]


def main() -> None:
    hf.logging.set_verbosity_error()
    hf.logging.disable_progress_bar()
    for path, cases in {
        MODELS / "configs.json": configs(),
        Path("serving/generate/testdata/generations.json"): generations(),
        TOKENIZERS / "settings.json": tokenizers(),
    }.items():
        lines = ",\n".join(json.dumps(case, ensure_ascii=False) for case in cases)
        (Path(sys.argv[1], path.name) if sys.argv[1:] else path).write_text(f"[\n{lines}\n]\n")


if __name__ == "__main__":
    main()
