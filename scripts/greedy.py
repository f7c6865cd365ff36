#!/usr/bin/env python3
"""Prints serving/generate/testdata/greedy.json: how transformers continues some prompts, in float32."""

import json

import torch
from transformers import AutoModelForCausalLM, AutoTokenizer

PROMPTS = {
    "openai-community/gpt2": ["Once upon a time", "The capital of France is", "def fibonacci(n):\n", "Καλημέρα κόσμε"],
    "HuggingFaceTB/SmolLM2-135M-Instruct": [
        "Once upon a time",
        "<|im_start|>user\nWhat is the capital of France?<|im_end|>\n<|im_start|>assistant\n",
        "Count on: " + ", ".join(map(str, range(1, 25))) + ",",
    ],
}
MOST = 24


def continued(name: str) -> list[dict[str, object]]:
    tokenizer = AutoTokenizer.from_pretrained(name)
    model = AutoModelForCausalLM.from_pretrained(name, dtype=torch.float32).eval()
    cases: list[dict[str, object]] = []
    for prompt in PROMPTS[name]:
        given = tokenizer(prompt, return_tensors="pt")
        tokens = model.generate(**given, max_new_tokens=MOST, do_sample=False)[0, given.input_ids.shape[1] :].tolist()
        text = tokenizer.decode(tokens, skip_special_tokens=True, clean_up_tokenization_spaces=False)
        cases.append({"model": name, "prompt": prompt, "most": MOST, "tokens": tokens, "text": text})
    return cases


if __name__ == "__main__":
    lines = [json.dumps(case, ensure_ascii=False) for name in PROMPTS for case in continued(name)]
    print("[\n" + ",\n".join(lines) + "\n]")
