#!/usr/bin/env python3
"""Writes what transformers makes of conversations by chat templates, for the tests of serving/chat.

scripts/chattemplates.py serving/chat/testdata     for each NAME.jinja there, NAME.json
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

from jinja2 import TemplateError
from tokenizers import Tokenizer, models
from transformers import PreTrainedTokenizerFast

CONVERSATIONS = [
    [("user", "Hi")],
    [("system", " Be brief.\n"), ("user", "  Größe? 大 {{ 1 }} 'a' \"b\" <c>\n")],
    [("user", "One"), ("assistant", "<think>\nhm\n</think>\n\nTwo "), ("user", "Three")],
    [("system", "S"), ("user", "A"), ("assistant", ""), ("user", "B"), ("assistant", "<think>t</think>\nC")],
    [("user", "Twice"), ("user", "in a row")],
]


def cases(template: str) -> list[dict[str, object]]:
    tokenizer = PreTrainedTokenizerFast(tokenizer_object=Tokenizer(models.BPE()), bos_token="<s>", eos_token="</s>")
    found: list[dict[str, object]] = []
    for turns in CONVERSATIONS:
        messages = [{"role": role, "content": content} for role, content in turns]
        try:
            prompt = tokenizer.apply_chat_template(messages, chat_template=template, tokenize=False, add_generation_prompt=True)
            found.append({"messages": messages, "prompt": prompt})
        except TemplateError as error:
            found.append({"messages": messages, "rejection": str(error)})
    return found


def main() -> None:
    for path in sorted(Path(sys.argv[1]).glob("*.jinja")):
        lines = ",\n".join(json.dumps(case, ensure_ascii=False) for case in cases(path.read_text()))
        path.with_suffix(".json").write_text(f"[\n{lines}\n]\n")


if __name__ == "__main__":
    main()
