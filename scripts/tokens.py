#!/usr/bin/env python3
"""tokens.py tiny | real | show FILE N | speed: what Hugging Face's tokenizers say, for worker/data/tokens.

tiny   trains small tokenizers of every structure into its testdata, with digests of their answers to fuzzed texts
real   writes such digests for tokenizers on the hub
show   prints the answers of a tokenizer to block N of the texts, where a test finds a difference
speed  is the other side of BenchmarkParagraphs

Run it in the repository's root. Needs go, and pip install tokenizers huggingface_hub."""

import gzip
import hashlib
import itertools
import json
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from huggingface_hub import hf_hub_download
from tokenizers import AddedToken, Regex, Tokenizer, decoders, models, normalizers, processors, trainers
from tokenizers import pre_tokenizers as pre

DATA = Path("worker/data/tokens/testdata")
ATOMS = json.loads((DATA / "atoms.json").read_text())
TEXTS, BLOCK = 10_000, 200
REAL = (
    "openai-community/gpt2",
    "FacebookAI/roberta-base",
    "HuggingFaceTB/SmolLM2-135M-Instruct",
    "google-bert/bert-base-uncased",
    "google-bert/bert-base-cased",
    "google-bert/bert-base-multilingual-cased",
    "google-t5/t5-small",
    "FacebookAI/xlm-roberta-base",
)
LLAMA3 = (
    r"(?i:'s|'t|'re|'ve|'m|'ll|'d)|[^\r\n\p{L}\p{N}]?\p{L}+|\p{N}{1,3}| ?[^\s\p{L}\p{N}]+[\r\n]*"
    r"|\s*[\r\n]+|\s+(?!\S)|\s+"
)
SPECIAL = ["<unk>", "<s>", "</s>", "<pad>"]


class Random:
    """The generator of fuzzed_test.go."""

    def __init__(self, seed: int) -> None:
        self.state = seed * 0x9E3779B97F4A7C15

    def below(self, n: int) -> int:
        """A number from 0 to n - 1."""
        self.state = (self.state * 6364136223846793005 + 1442695040888963407) % 2**64
        return (self.state >> 33) % n

    def atom(self) -> str:
        """A word, a separator, a repeated word, or some characters of one range."""
        kind = self.below(10)
        if kind < 3:
            low, high = (int(x, 16) for x in ATOMS["ranges"][self.below(len(ATOMS["ranges"]))].split("-"))
            return "".join(chr(low + self.below(high - low + 1)) for _ in range(1 + self.below(5)))
        among = ATOMS["spaces" if kind < 6 else "words"]
        return str(among[self.below(len(among))]) * (2 + self.below(40) if self.below(25) == 0 else 1)

    def text(self) -> str:
        """Up to 24 atoms."""
        return "".join(self.atom() for _ in range(self.below(25)))


def words(t: Tokenizer, text: str) -> list[str]:
    """What the model gets to see of a text without added tokens."""
    text = t.normalizer.normalize_str(text) if t.normalizer else text
    return [w for w, _ in t.pre_tokenizer.pre_tokenize_str(text) if w] if t.pre_tokenizer else [text][: len(text)]


def answers(t: Tokenizer, block: int) -> Iterator[str]:
    """What a tokenizer makes of a block of texts, and of random tokens."""
    size = t.get_vocab_size()
    for k in range(block * BLOCK, (block + 1) * BLOCK):
        r = Random(k)
        text = r.text()
        ids = t.encode(text).ids
        yield from (text, "|".join(words(t, text)), numbers(ids), t.decode(ids))
        yield t.decode([r.below(size + 2) for _ in range(r.below(8))])
        if k % 10 == 0:
            yield from (numbers(t.encode(text, r.text()).ids), numbers(t.encode(text, add_special_tokens=False).ids))


def characters(t: Tokenizer, start: int) -> Iterator[str]:
    """The words of 4,096 characters, each between others of several classes."""
    for low in range(start, start + 4096, 64):
        if not 0xD800 <= low < 0xE000:
            yield "|".join(words(t, "".join(f"A{c}1{c}.{c}\u0323 " for c in map(chr, range(low, low + 64)))))


def numbers(ids: list[int]) -> str:
    """Ids as Go prints them."""
    return "[" + " ".join(map(str, ids)) + "]"


def digest(lines: Iterable[str]) -> str:
    """The beginning of their SHA-256."""
    return hashlib.sha256("".join(line + "\n" for line in lines).encode()).hexdigest()[:8]


def digests(t: Tokenizer) -> str:
    """One for each block."""
    return " ".join(digest(answers(t, block)) for block in range(TEXTS // BLOCK))


def trained(kind: str, normalizer: Any, splitter: Any, size: int = 900, **settings: Any) -> dict[str, Any]:
    """The file of a tokenizer that has learned from other texts than those of the tests."""
    common = {"vocab_size": size, "special_tokens": SPECIAL, "show_progress": False}
    texts = [Random(TEXTS + k).text() for k in range(1500)]
    if kind == "Unigram":  # it keeps every character that it sees
        texts = ["".join(c for c in text if c in "".join(ATOMS["words"]) + " ") for text in texts]
        t, trainer = Tokenizer(models.Unigram()), trainers.UnigramTrainer(unk_token="<unk>", **common)
    elif kind == "WordPiece":
        t = Tokenizer(models.WordPiece(unk_token="<unk>"))
        trainer = trainers.WordPieceTrainer(limit_alphabet=250, **common)
    elif kind == "bytes":
        t, trainer = Tokenizer(models.BPE()), trainers.BpeTrainer(initial_alphabet=pre.ByteLevel.alphabet(), **common)
    else:
        t = Tokenizer(models.BPE(unk_token="<unk>"))
        trainer = trainers.BpeTrainer(limit_alphabet=250, **common, **settings)
    t.normalizer, t.pre_tokenizer = normalizer, splitter
    t.train_from_iterator(texts, trainer)
    return dict(json.loads(t.to_str()))


def finished(file: dict[str, Any], decoder: Any, processor: Any = None, **settings: Any) -> Tokenizer:
    """A trained tokenizer with its last steps, more settings of its model, and added tokens of every sort."""
    model = file["model"] | settings
    byte_tokens = [f"<0x{b:02X}>" for b in range(256)] if model.get("byte_fallback") else []
    if model["type"] == "Unigram":
        model["vocab"] = model["vocab"] + [[token, 0.0] for token in byte_tokens]
    else:
        model["vocab"] = model["vocab"] | {token: len(model["vocab"]) + k for k, token in enumerate(byte_tokens)}
    if model.get("ignore_merges"):  # some words are then tokens that no merge leads to
        model["merges"] = [m for k, m in enumerate(model["merges"]) if k % 7]
    t = Tokenizer.from_str(json.dumps(file | {"model": model}))
    t.decoder, t.post_processor = decoder, processor
    t.add_special_tokens([AddedToken("<mask>", lstrip=True, normalized=True), AddedToken("<|end|>", rstrip=True)])
    t.add_tokens([AddedToken("Ring", single_word=True), AddedToken("<tool>", normalized=False), "<tool>s", "Café"])
    t.add_tokens([AddedToken("<both>", lstrip=True, rstrip=True, single_word=True, normalized=False), "x y"])
    return t


def template(single: str, pair: str) -> Any:
    """A post-processor."""
    return processors.TemplateProcessing(single, pair, [("<s>", 1), ("</s>", 2)])


def byte_level() -> Iterator[tuple[str, Tokenizer]]:
    """Tokenizers with the structures of GPT-2 and its kin."""
    plain, raw = pre.ByteLevel(add_prefix_space=False), pre.ByteLevel(add_prefix_space=False, use_regex=False)
    back, offsets = decoders.ByteLevel(), processors.ByteLevel()
    yield "gpt2", finished(trained("bytes", None, plain), back, offsets)
    roberta = processors.RobertaProcessing(("</s>", 2), ("<s>", 1))
    yield "roberta", finished(trained("bytes", None, pre.ByteLevel(add_prefix_space=True)), back, roberta)
    yield "smollm2", finished(trained("bytes", None, pre.Sequence([pre.Digits(True), plain])), back)
    file = trained("bytes", None, pre.Sequence([pre.Split(Regex(LLAMA3), "isolated"), raw]))
    begin = processors.Sequence([offsets, template("<s> $A", "<s> $A <s> $B")])
    yield "llama3", finished(file, back, begin, ignore_merges=True)
    qwen = pre.Sequence([pre.Split(Regex(LLAMA3.replace("{1,3}", "")), "isolated"), raw])
    yield "qwen", finished(trained("bytes", normalizers.NFC(), qwen), back, offsets)


def sentence_piece() -> Iterator[tuple[str, Tokenizer]]:
    """Tokenizers with the structures of Llama 2, Mistral and T5."""
    steps = [decoders.Replace("▁", " "), decoders.ByteFallback(), decoders.Fuse(), decoders.Strip(" ", 1, 0)]
    back, begin = decoders.Sequence(steps), template("<s> $A", "<s> $A <s> $B")
    older = normalizers.Sequence([normalizers.Prepend("▁"), normalizers.Replace(" ", "▁")])
    file = trained("BPE", None, pre.Metaspace())
    file["model"]["vocab"] |= {"▁" * n: len(file["model"]["vocab"]) + k for k, n in enumerate((2, 4))}
    file["model"]["merges"] += [["▁", "▁"], ["▁▁", "▁▁"]]
    t = finished(file, back, begin, byte_fallback=True, fuse_unk=True)
    t.normalizer, t.pre_tokenizer = older, None
    yield "llama2", t
    t = finished(file, back, begin, byte_fallback=True, fuse_unk=True)
    t.pre_tokenizer = pre.Metaspace(prepend_scheme="first", split=False)
    yield "mistral", t
    file = trained("BPE", None, pre.Metaspace(prepend_scheme="never", split=False), max_token_length=12)
    yield "phrases", finished(file, decoders.Metaspace(prepend_scheme="never"), fuse_unk=True)
    squeeze = [load("google-t5/t5-small").normalizer, normalizers.Strip(False), normalizers.Replace(Regex(" {2,}"), "▁")]
    file = trained("Unigram", normalizers.Sequence(squeeze), pre.Metaspace())
    yield "t5", finished(file, decoders.Metaspace(), template("$A </s>", "$A </s> $B </s>"))
    file = trained("Unigram", normalizers.NFKC(), pre.Sequence([pre.WhitespaceSplit(), pre.Metaspace()]))
    yield "unigram", finished(file, back, byte_fallback=True)


def word_piece() -> Iterator[tuple[str, Tokenizer]]:
    """Tokenizers with the structures of BERT, and one with the steps that are left."""
    around = processors.BertProcessing(("</s>", 2), ("<s>", 1))
    for name, lower in ("uncased", True), ("cased", False):
        file = trained("WordPiece", normalizers.BertNormalizer(lowercase=lower), pre.BertPreTokenizer())
        yield name, finished(file, decoders.WordPiece(cleanup=lower), around)
    steps = [normalizers.NFKD(), normalizers.StripAccents(), normalizers.Lowercase(), normalizers.Strip()]
    splitter = pre.Sequence([pre.Whitespace(), pre.Digits()])
    affixes = {"continuing_subword_prefix": "##", "end_of_word_suffix": "</w>"}
    yield "affixes", finished(trained("BPE", normalizers.Sequence(steps), splitter, **affixes), None)


def load(name: str) -> Tokenizer:
    """A tokenizer of the testdata, or of the hub."""
    if name.endswith(".gz"):
        return Tokenizer.from_buffer(gzip.decompress(Path(name).read_bytes()))
    return Tokenizer.from_file(hf_hub_download(name, "tokenizer.json"))


def tiny() -> None:
    """Writes the small tokenizers and their digests."""
    fuzzed, every = [], []
    for name, made in itertools.chain(byte_level(), sentence_piece(), word_piece()):
        path = DATA / f"{name}.json.gz"
        path.write_bytes(gzip.compress(made.to_str().encode(), mtime=0))
        t = load(str(path))
        fuzzed.append(f"{name} {digests(t)}\n")
        if name in ("qwen", "t5", "uncased", "affixes"):
            starts = [*range(0, 0x20000, 4096), 0x2A000, 0x2F000, 0x33000, 0xE0000, 0x10F000]
            every.append(f"{name} {' '.join(f'{s:x}:{digest(characters(t, s))}' for s in starts)}\n")
    (DATA / "tiny.txt").write_text("".join(fuzzed))
    (DATA / "characters.txt").write_text("".join(every))


def speed() -> None:
    """Prints MB a second of processor time for Newton's Opticks, with a tokenizer that has seen nothing."""
    root = subprocess.check_output(["go", "env", "GOROOT"], text=True).strip()
    text = Path(root, "src/testdata/Isaac.Newton-Opticks.txt").read_text()
    paragraphs = text.split("\n\n")
    for name in REAL:
        times = []
        for _ in range(3):
            t, start = load(name), time.process_time()
            t.encode_batch_fast(paragraphs, add_special_tokens=False)
            times.append(time.process_time() - start)
        print(f"{name} {len(''.join(paragraphs).encode()) / 1e6 / min(times):.1f} MB/s")


def real() -> None:
    """Writes the digests of the hub's tokenizers."""
    (DATA / "real.txt").write_text("".join(f"{name} {digests(load(name))}\n" for name in REAL))


def show(name: str, block: str) -> None:
    """Prints what a digest is made of."""
    print("\n".join(answers(load(name), int(block))))


COMMANDS: dict[str, Any] = {"tiny": tiny, "real": real, "show": show, "speed": speed}
if len(sys.argv) < 2 or sys.argv[1] not in COMMANDS:
    sys.exit(__doc__)
COMMANDS[sys.argv[1]](*sys.argv[2:])
