"""A Trainer script that does not mention gorun."""

from typing import Any

import probe
import torch
from transformers import GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments, set_seed


class Phases(TrainerCallback):
    def on_step_begin(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        probe.enter("forward", state.global_step)

    def on_pre_optimizer_step(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        probe.enter("optimizer", state.global_step)

    def on_step_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        probe.enter("save" if control.should_save else "done", state.global_step - 1)

    def on_save(self, args: Any, state: Any, control: Any, **_: Any) -> None:
        probe.enter("done", state.global_step - 1)


args = TrainingArguments(
    "out", use_cpu=True, max_steps=probe.STEPS, per_device_train_batch_size=probe.BATCH, save_steps=probe.SAVE_EVERY, save_total_limit=2, disable_tqdm=True
)
set_seed(0)
config = GPT2Config(vocab_size=probe.VOCABULARY, n_positions=probe.LENGTH, n_embd=probe.WIDTH, n_layer=probe.LAYERS, n_head=4, bos_token_id=0, eos_token_id=0)
model = GPT2LMHeadModel(config)
rows = [{"input_ids": text, "labels": text} for text in torch.randint(probe.VOCABULARY, (1000, probe.LENGTH))]
Trainer(model, args, train_dataset=rows, callbacks=[Phases()]).train()
probe.finish(model)
