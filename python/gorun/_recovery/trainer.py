"""Recovery for Hugging Face's Trainer, and for subclasses such as TRL's.

Trainer can resume only from files, and its callbacks can neither catch an error nor choose the next batch. So besides
a callback, this module wraps the method that runs one epoch.
"""

from __future__ import annotations

import inspect
import pickle
from collections.abc import Callable
from types import ModuleType
from typing import Any

import transformers
from transformers.trainer_callback import ExportableState, TrainerCallback

from gorun import _recovery
from gorun._patch import wrap
from gorun._recovery import session, values
from gorun._recovery.position import Mark, Position
from gorun._recovery.roster import roster
from gorun._recovery.state import State

_TESTED = "5.27"
_EPOCH_ARGUMENTS = {"model", "epoch", "train_dataloader", "resume_from_checkpoint", "epochs_trained", "steps_trained_in_current_epoch"}
_PROGRESS = ("epoch", "global_step", "num_input_tokens_seen", "total_flos", "best_metric", "best_global_step", "best_model_checkpoint", "stateful_callbacks")
_TOTALS = ("_tr_loss", "_total_loss_scalar", "_globalstep_last_logged", "_initial_global_step", "_initial_num_input_tokens_seen")


def install(module: ModuleType) -> None:
    """Hook into the Trainer class of ``module``."""
    cls = module.Trainer
    parameters = inspect.signature(getattr(cls, "_run_epoch", lambda: None)).parameters
    if transformers.__version__.startswith("5.") and parameters.keys() >= _EPOCH_ARGUMENTS and hasattr(cls, "get_resumed_dataloader"):
        wrap(cls, "train", _train)
        wrap(cls, "_run_epoch", _run_epoch)
    else:
        wrap(cls, "train", _train_unprotected)


def _train_unprotected(inner: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
    if _recovery.requested():
        session.decline(f"transformers {transformers.__version__} is not supported (tested: {_TESTED})")
    return inner(*args, **kwargs)


def _train(inner: Callable[..., Any], trainer: Any, resume_from_checkpoint: Any = None, *args: Any, **kwargs: Any) -> Any:
    if _recovery.requested() and not session.called() and roster.replays():
        resume_from_checkpoint = None  # the other ranks have a newer state, and the lost rank may have left half a checkpoint
    return inner(trainer, resume_from_checkpoint, *args, **kwargs)


def _run_epoch(inner: Callable[..., None], trainer: Any, **arguments: Any) -> None:
    """Run all epochs when Trainer asks for the first."""

    def state() -> State:
        given = {"the optimizer": trainer.optimizer, "the scheduler": trainer.lr_scheduler, "the accelerator": trainer.accelerator}
        return State({"model": trainer.model, "the wrapped model": arguments["model"], **given})

    obstacle = "DeepSpeed's state can't be copied" if trainer.is_deepspeed_enabled else ""
    obstacle = "auto_find_batch_size is not supported" if trainer.args.auto_find_batch_size else obstacle
    started = _recovery.requested() and session.start(state, obstacle)
    if not started:
        return inner(trainer, **arguments)
    training = _Training(started, trainer, lambda **changed: inner(trainer, **{**arguments, **changed}), arguments)
    started.run(training.run)
    trainer.control.should_training_stop = True


class _History:
    """Trainer's log history. It only grows, so it is pickled only when it has."""

    def __init__(self, trainer: Any) -> None:
        self._trainer = trainer
        self._length, self._text = -1, b""

    def state_dict(self) -> bytes:
        history = self._trainer.state.log_history
        if len(history) != self._length:
            self._length, self._text = len(history), pickle.dumps(history)
        return self._text

    def load_state_dict(self, saved: bytes) -> None:
        self._length, self._trainer.state.log_history = -1, pickle.loads(saved)


class _Metrics(TrainerCallback):  # type: ignore[misc]
    """Reports the results of evaluations to the launcher."""

    def on_evaluate(self, *_: Any, metrics: dict[str, Any], **__: Any) -> None:
        session.report({name: value for name, value in metrics.items() if name != "epoch" and isinstance(value, (int, float))})


class _Training:
    """One call to ``Trainer.train``."""

    def __init__(self, started: session.Session, trainer: Any, run_epoch: Callable[..., None], arguments: dict[str, Any]) -> None:
        self._session, self._trainer, self._run_epoch = started, trainer, run_epoch
        self._loader, self._epoch = arguments["train_dataloader"], arguments["epoch"]
        # What Trainer itself skips and loads at the start of this epoch, if it resumes from one of its checkpoints.
        self._skipped, self._checkpoint = arguments["steps_trained_in_current_epoch"], arguments["resume_from_checkpoint"]
        self._position = Position([self._loader])
        self._position.begin()
        self._mark = self._position.mark()
        self._resume: Mark | None = None
        self._committed, self._loss = trainer.state.global_step, 0.0

        private = started.state.private
        private["the position"] = self
        private["the trainer"] = values.Values(vars(trainer), None, always=_TOTALS)
        private["the trainer's state"] = values.Values(vars(trainer.state), None, always=_PROGRESS, ignored=["log_history"])
        private["the trainer's control"] = values.Values(vars(trainer.control), None)
        for i, callback in enumerate(trainer.callback_handler.callbacks):
            if isinstance(callback, ExportableState) or values.is_users_class(type(callback)):
                name = type(callback).__name__
                always = callback.state()["attributes"] if isinstance(callback, ExportableState) else ()
                private[f"callback {i} ({name})"] = values.Values(vars(callback), name + ".", always=always)
        started.state.replicated["the log history"] = _History(trainer)
        trainer.add_callback(_Metrics())

    def state_dict(self) -> tuple[int, int, str | None, Mark]:
        return self._epoch, self._skipped, self._checkpoint, self._mark

    def load_state_dict(self, saved: tuple[int, int, str | None, Mark]) -> None:
        self._epoch, self._skipped, self._checkpoint, self._resume = saved

    def run(self, resumes: bool) -> None:
        """Train until the end, from the loaded snapshot if there is one."""
        trainer = self._trainer
        self._committed, self._loss = trainer.state.global_step, 0.0
        if self._resume and self._session.done:
            return self._position.arrive(self._resume)
        hooks: dict[str, Callable[..., Any]] = {
            "get_batch_samples": self._fetch,
            "training_step": self._step,
            "get_resumed_dataloader": self._skip,
            "_load_rng_state": self._load_random,
        }
        own = {name: vars(trainer)[name] for name in hooks if name in vars(trainer)}
        for name, around in hooks.items():
            wrap(trainer, name, around)
        try:
            self._run_epochs(resumes)
        finally:
            for name in hooks:
                delattr(trainer, name)
            vars(trainer).update(own)
        self._session.done = True
        self._commit()

    def _run_epochs(self, announce: bool) -> None:
        trainer, args = self._trainer, self._trainer.args
        self._ignores_skip = args.ignore_data_skip
        while True:
            if announce:  # Trainer has announced the first epoch
                trainer.control = trainer.callback_handler.on_epoch_begin(args, trainer.state, trainer.control)
            self._position.begin(self._resume)
            taken = self._resume.taken if self._resume else 0
            self._is_mid_epoch = taken > 0
            args.ignore_data_skip &= not taken
            checkpoint = "memory" if taken else self._checkpoint
            self._run_epoch(
                epoch=self._epoch, epochs_trained=self._epoch, steps_trained_in_current_epoch=self._skipped + taken, resume_from_checkpoint=checkpoint
            )
            if trainer.control.should_training_stop or self._epoch + 1 >= trainer.state.num_train_epochs:
                return
            self._epoch, self._skipped, self._checkpoint, announce = self._epoch + 1, 0, None, True

    def _skip(self, inner: Callable[..., Any], loader: Any, _: int) -> Any:
        self._trainer.args.ignore_data_skip = self._ignores_skip
        return inner(loader, self._skipped) if self._skipped else loader

    def _load_random(self, inner: Callable[..., None], checkpoint: str) -> None:
        if not self._is_mid_epoch:
            inner(checkpoint)

    def _fetch(self, inner: Callable[..., Any], iterator: Any, *args: Any, **kwargs: Any) -> Any:
        if self._resume:
            self._position.skip(iterator, self._resume, [self._loader])
            self._session.load()  # undo what the start of the epoch has repeated
            self._mark, self._resume = self._position.mark(), None
        else:
            self._commit()
        batches = inner(iterator, *args, **kwargs)
        self._position.fetched(self._mark, len(batches[0]))
        return batches

    def _step(self, inner: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        loss = inner(*args, **kwargs)
        self._loss = self._loss + loss.detach()
        return loss

    def _commit(self) -> None:
        state = self._trainer.state
        self._mark = self._position.mark()
        stepped, loss = state.global_step != self._committed, float(self._loss)
        self._committed, self._loss = state.global_step, 0.0
        if stepped or self._session.done:
            self._session.commit(stepped, loss, state.max_steps, self._epoch + (self._mark.taken > 0))
