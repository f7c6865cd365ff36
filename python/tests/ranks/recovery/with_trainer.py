"""A Trainer script that does not mention gorun. With the argument sft, it uses TRL and PEFT."""

import sys

import kills
import torch
from transformers import EarlyStoppingCallback, GPT2Config, GPT2LMHeadModel, Trainer, TrainerCallback, TrainingArguments, set_seed

settings = dict(
    output_dir="out",
    use_cpu=True,
    num_train_epochs=3,
    per_device_train_batch_size=2,
    gradient_accumulation_steps=2,
    learning_rate=1e-3,
    logging_steps=2,
    eval_strategy="steps",
    eval_steps=4,
    save_steps=4,
    save_total_limit=2,
    metric_for_best_model="loss",
    disable_tqdm=True,
    report_to=[],
)


class Moments(TrainerCallback):
    def __init__(self):
        self.steps = 0

    def on_step_begin(self, args, state, control, **_):
        kills.moment("forward", state.global_step)

    def on_optimizer_step(self, args, state, control, **_):
        self.steps += 1
        kills.moment("optimizer", state.global_step)

    def on_prediction_step(self, args, state, control, **_):
        kills.moment("evaluation", state.global_step)

    def on_save(self, args, state, control, **_):
        kills.moment("save", state.global_step)


set_seed(0)
model = GPT2LMHeadModel(GPT2Config(vocab_size=64, n_positions=16, n_embd=32, n_layer=2, n_head=2, bos_token_id=0, eos_token_id=0))
rows = [{"input_ids": ids, "labels": ids} for ids in torch.randint(64, (36, 16)).tolist()]
moments = Moments()
callbacks = [moments, EarlyStoppingCallback(100)]
if sys.argv[1:] == ["sft"]:
    from datasets import Dataset
    from peft import LoraConfig
    from tokenizers import Tokenizer, models
    from transformers import PreTrainedTokenizerFast
    from trl import SFTConfig, SFTTrainer

    tokenizer = PreTrainedTokenizerFast(tokenizer_object=Tokenizer(models.WordLevel({str(i): i for i in range(64)}, "0")), eos_token="0")
    data, lora = Dataset.from_list(rows), LoraConfig(r=4, lora_dropout=0.1, fan_in_fan_out=True, task_type="CAUSAL_LM")
    args = SFTConfig(**settings, bf16=False, max_length=16)
    trainer = SFTTrainer(model, args, train_dataset=data, eval_dataset=data, processing_class=tokenizer, peft_config=lora, callbacks=callbacks)
else:

    def collate(batch):  # with random masking
        ids = torch.tensor([row["input_ids"] for row in batch])
        return {"input_ids": ids * (torch.rand(ids.shape) > 0.1), "labels": ids}

    trainer = Trainer(model, TrainingArguments(**settings), collate, rows, rows[:8], callbacks=callbacks)
kills.started()
output = trainer.train()
losses = [entry.get("loss") or entry.get("eval_loss") for entry in trainer.state.log_history]
kills.result(trainer.model, output.global_step, output.training_loss, moments.steps, trainer.state.best_metric, losses, trainer.evaluate()["eval_loss"])
