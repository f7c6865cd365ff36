#!/usr/bin/env python3
"""What gorun's text generation is measured beside. The lines of CSV are those of main.go.

peer.py transformers MODEL     measures generate() on one thread
peer.py gguf MODEL FOLDER      writes a GPT-2 or SmolLM2 for llama.cpp: float32.gguf, bfloat16.gguf and q8_0.gguf
peer.py llama PROGRAM FILE     measures one of these with llama-batched-bench on one thread
"""

import json
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

PROMPT, TOKENS, STREAMS = 64, 32, (1, 8)


def report(engine: str, weights: str, streams: int, reading: float, writing: float) -> None:
    print(f"{engine},{weights},{streams},{streams * PROMPT / reading:.1f},{streams * TOKENS / writing:.1f}")


def transformers(folder: str) -> None:
    import torch
    from transformers import AutoModelForCausalLM

    torch.set_num_threads(1)
    model = AutoModelForCausalLM.from_pretrained(folder, dtype=torch.float32).eval()

    def write(streams: int, tokens: int) -> float:
        ids = torch.tensor([[1000 + 100 * s + i % 4 for i in range(PROMPT)] for s in range(streams)])
        mask = torch.ones_like(ids)
        began = time.perf_counter()
        with torch.inference_mode():
            out = model.generate(ids, attention_mask=mask, max_new_tokens=tokens, do_sample=False, pad_token_id=0)
        assert out.shape[1] == PROMPT + tokens, out.shape
        return time.perf_counter() - began

    write(1, 2)
    for streams in STREAMS:
        first = write(streams, 1)
        report("transformers", "float32", streams, first, write(streams, 1 + TOKENS) - first)


def convert(folder: str, to: str) -> None:
    import gguf
    import numpy
    from safetensors.torch import load_file

    config = json.loads(Path(folder, "config.json").read_text())
    bpe = json.loads(Path(folder, "tokenizer.json").read_text())["model"]
    tensors = {name: x.float().numpy() for name, x in load_file(Path(folder, "model.safetensors")).items()}
    gpt2 = config["model_type"] == "gpt2"
    layers = config["n_layer" if gpt2 else "num_hidden_layers"]
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.GPT2 if gpt2 else gguf.MODEL_ARCH.LLAMA, layers)
    kinds = gguf.GGMLQuantizationType
    for weights, kind in {"float32": kinds.F32, "bfloat16": kinds.BF16, "q8_0": kinds.Q8_0}.items():
        file = gguf.GGUFWriter(Path(to, f"{weights}.gguf"), config["model_type"])
        file.add_block_count(layers)
        if gpt2:
            file.add_context_length(config["n_positions"])
            file.add_embedding_length(config["n_embd"])
            file.add_feed_forward_length(4 * config["n_embd"])
            file.add_head_count(config["n_head"])
            file.add_layer_norm_eps(config["layer_norm_epsilon"])
        else:
            file.add_context_length(config["max_position_embeddings"])
            file.add_embedding_length(config["hidden_size"])
            file.add_feed_forward_length(config["intermediate_size"])
            file.add_head_count(config["num_attention_heads"])
            file.add_head_count_kv(config["num_key_value_heads"])
            file.add_layer_norm_rms_eps(config["rms_norm_eps"])
            file.add_rope_freq_base(config["rope_theta"])
        file.add_tokenizer_model("gpt2")
        file.add_tokenizer_pre("gpt-2" if gpt2 else "smollm")
        file.add_token_list(sorted(bpe["vocab"], key=bpe["vocab"].get))
        file.add_token_merges([m if isinstance(m, str) else " ".join(m) for m in bpe["merges"]])
        file.add_bos_token_id(config["bos_token_id"])
        file.add_eos_token_id(config["eos_token_id"])
        for name, x in tensors.items():
            if name.endswith(".attn.bias"):  # the causal mask
                continue
            theirs = names.get_name(name, try_suffixes=(".weight", ".bias"))
            if x.ndim == 1 or name == "wpe.weight":
                file.add_tensor(theirs, x)
                continue
            rows = x.T if gpt2 and name != "wte.weight" else x
            if name.endswith(("q_proj.weight", "k_proj.weight")):  # llama.cpp's RoPE rotates adjacent elements
                half = config["hidden_size"] // config["num_attention_heads"] // 2
                rows = x.reshape(-1, 2, half, x.shape[1]).swapaxes(1, 2).reshape(x.shape)
            file.add_tensor(theirs, gguf.quantize(numpy.ascontiguousarray(rows), kind), raw_dtype=kind)
        file.write_header_to_file()
        file.write_kv_data_to_file()
        file.write_tensors_to_file()
        file.close()


def llama(program: str, file: str) -> None:
    runs = (1, *STREAMS)  # the first is a warm-up
    sizes = ["-npp", str(PROMPT), "-ntg", str(TOKENS), "-npl", ",".join(map(str, runs))]
    command = [program, "-m", file, "-t", "1", "-tb", "1", "-ngl", "0", "-c", "2048", "--output-format", "jsonl"]
    done = subprocess.run(command + sizes, capture_output=True, text=True, check=False)
    rows = [json.loads(line) for line in done.stdout.splitlines() if line.startswith("{")]
    if len(rows) != len(runs):
        sys.exit(f"{program} has measured nothing:\n{done.stderr}")
    for row in rows[1:]:
        report("llama.cpp", Path(file).stem, row["pl"], row["t_pp"], row["t_tg"])


if __name__ == "__main__":
    commands: dict[str, Callable[..., None]] = {"transformers": transformers, "gguf": convert, "llama": llama}
    if len(sys.argv) < 3 or sys.argv[1] not in commands:
        sys.exit(__doc__)
    commands[sys.argv[1]](*sys.argv[2:])
