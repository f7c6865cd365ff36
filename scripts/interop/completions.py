"""Asks gorun serve for text with OpenAI's client. scripts/interop/completions starts it, with GORUN and MODEL."""

from __future__ import annotations

import json
import re
import secrets
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any

import openai
from openai.types import Completion
from openai.types.chat import ChatCompletion, ChatCompletionChunk

PATIENCE = 300  # seconds
PROMPT = "The capital of France is"
QUESTION: list[Any] = [{"role": "user", "content": "Name three colours."}]


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        sys.exit(f"completions: {what}:\n got {got!r}\nwant {want!r}")
    print("ok:", what, flush=True)


def refusal(call: Callable[[], object]) -> tuple[object, ...]:
    try:
        return (call(),)
    except openai.APIStatusError as error:
        return error.status_code, error.param, error.code


def generated(gorun: str, model: str, *flags: str) -> dict[str, Any]:
    command = [gorun, "generate", model, "--json", "--max-tokens", "8", *flags]
    result: dict[str, Any] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    return result


def completions(client: openai.OpenAI, name: str, alone: dict[str, Any]) -> None:
    def complete(**more: Any) -> Any:
        return client.completions.create(**{"model": name, "prompt": PROMPT, "max_tokens": 8, "temperature": 0, **more})

    whole = Completion.model_validate(complete().to_dict())
    text = whole.choices[0].text
    expect("a completion is that of gorun generate", text, alone["text"])
    usage = whole.usage and (whole.usage.prompt_tokens, whole.usage.completion_tokens)
    expect("its usage", usage, (alone["prompt_tokens"], len(alone["tokens"])))
    expect("streamed, it is the same", "".join(c.choices[0].text for c in complete(stream=True)), text)
    word = text[len(text) // 2 :][:3]
    stopped = complete(stop=[word]).choices[0]
    expect("a stop word", (stopped.text, stopped.finish_reason), (text[: text.index(word)], "stop"))
    drawn = [c.text for c in complete(prompt=[PROMPT, PROMPT], n=2, seed=7, temperature=1.5).choices]
    expect("a seed draws the same for the same prompt", drawn[:2], drawn[2:])
    expect("choices differ", drawn[0] != drawn[1], True)
    expect("a prompt of tokens", complete(prompt=[5, 6, 7], max_tokens=1).usage.prompt_tokens, 3)
    expect("a token that doesn't exist", refusal(lambda: complete(prompt=[10**8]))[0], 400)
    expect("a penalty", refusal(lambda: complete(presence_penalty=1)), (400, "presence_penalty", "unsupported_parameter"))
    expect("another model", refusal(lambda: complete(model="other")), (404, None, "model_not_found"))
    expect("a huge prompt", refusal(lambda: complete(prompt="a " * 2**22))[0], 413)


def chats(client: openai.OpenAI, name: str, alone: dict[str, Any]) -> None:
    settings: dict[str, Any] = {"model": name, "max_completion_tokens": 8, "temperature": 0}
    whole = ChatCompletion.model_validate(client.chat.completions.create(messages=QUESTION, **settings).to_dict())
    message = whole.choices[0].message
    expect("a chat is that of gorun generate --chat", message.content, alone["text"])
    parts: list[Any] = [{"role": "user", "content": [{"type": "text", "text": QUESTION[0]["content"]}]}]
    with client.chat.completions.stream(messages=parts, stream_options={"include_usage": True}, **settings) as stream:
        for event in stream:
            if event.type == "chunk":
                ChatCompletionChunk.model_validate(event.chunk.to_dict())
        streamed = stream.current_completion_snapshot
    got = streamed.choices[0]
    expect("streamed, it is the same", (got.message.role, got.message.content), ("assistant", message.content))
    expect("with the same finish reason", got.finish_reason, whole.choices[0].finish_reason)
    assert whole.usage is not None and streamed.usage is not None
    usage = whole.usage.to_dict() | {"prompt_tokens_details": {"cached_tokens": whole.usage.prompt_tokens - 1}}
    expect("and the same usage, except that the prompt is cached", streamed.usage.to_dict(), usage)
    turns: list[Any] = [*QUESTION, message, *QUESTION]
    again = client.chat.completions.create(messages=turns, **settings)
    expect("an answer can be sent back", again.choices[0].message.role, "assistant")


def leaves(client: openai.OpenAI, name: str, token: str) -> None:
    with client.completions.create(model=name, prompt="1 2 3", max_tokens=4000, temperature=0, stream=True) as stream:
        next(stream)
    request = urllib.request.Request(str(client.base_url.join("/metrics")), headers={"Authorization": "Bearer " + token})
    deadline, counted = time.monotonic() + PATIENCE, False
    while not counted and time.monotonic() < deadline:
        with urllib.request.urlopen(request) as metrics:
            counted = b'reason="CANCELED",version="1"} 1\n' in metrics.read()
        time.sleep(0.05)
    expect("a client that leaves ends its text", counted, True)


def ask(url: str, token: str, gorun: str, model: str) -> None:
    client = openai.OpenAI(base_url=url + "/v1", api_key=token, max_retries=0, timeout=PATIENCE)
    (name,) = (m.id for m in client.models.list())
    expect("the model by its name", client.models.retrieve(name).id, name)
    stranger = client.with_options(api_key="wrong")
    got = refusal(lambda: stranger.completions.create(model=name, prompt="a"))
    expect("a wrong key", got, (401, None, "invalid_api_key"))
    completions(client, name, generated(gorun, model, "--prompt", PROMPT))
    chats(client, name, generated(gorun, model, "--chat", "--prompt", QUESTION[0]["content"]))
    leaves(client, name, token)


def main() -> None:
    gorun, model = sys.argv[1:]
    token = secrets.token_hex()
    with tempfile.TemporaryDirectory() as work:
        Path(work, "token").write_text(token)
        command = [gorun, "serve", model, "--port", "0", "--notice", "0s", "--token-file", f"{work}/token"]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
            try:
                for line in server.stderr or ():
                    print(line, end="", file=sys.stderr)
                    if listening := re.search(r"listening on (\S+)", line):
                        ask(listening[1], token, gorun, model)
                        break
            finally:
                server.terminate()
        expect("the server ends well", server.returncode, 0)


if __name__ == "__main__":
    main()
