"""Recovery for Lightning's Trainer.

Lightning's callbacks can neither catch an error nor choose the next batch, and its own resume restarts the data loader
at the beginning of the epoch. So besides a callback, this module wraps its training loops.
"""

from __future__ import annotations

import copy
import functools
import importlib
import inspect
import math
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

import torch

from gorun import _recovery
from gorun._patch import wrap
from gorun._recovery import session, values
from gorun._recovery.position import Mark, Position
from gorun._recovery.roster import roster
from gorun._recovery.setup import setup
from gorun._recovery.state import State

_TESTED = "2.6"
_LOGGED = ("_progress_bar_metrics", "_logged_metrics", "_callback_metrics", "_current_fx", "_first_loop_iter")


def install(module: ModuleType) -> None:
    """Hook into the Trainer class of ``module``."""
    wrap(module.Trainer, "fit", functools.partial(_fit, sys.modules[module.__name__.removesuffix(".trainer.trainer")]))


def _fit(package: ModuleType, inner: Callable[..., None], trainer: Any, *args: Any, **kwargs: Any) -> None:
    if not _recovery.requested():
        return inner(trainer, *args, **kwargs)
    if not package.__version__.startswith(_TESTED + "."):
        session.decline(f"Lightning {package.__version__} is not supported (tested: {_TESTED})")
        return inner(trainer, *args, **kwargs)
    call = inspect.signature(inner).bind(trainer, *args, **kwargs)
    if not session.called() and roster.replays():
        call.arguments["ckpt_path"] = None  # the other ranks have a newer state
    _Fit(package, trainer.fit_loop).run(lambda: inner(*call.args, **call.kwargs))


class _Fit:
    """One call to ``Trainer.fit``."""

    def __init__(self, package: ModuleType, loop: Any) -> None:
        self._package, self._loop, self._trainer = package, loop, loop.trainer
        self._results = importlib.import_module(package.__name__ + ".trainer.connectors.logger_connector.result")
        self._session: session.Session | None = None
        self._position = Position([])
        self._mark = Mark()
        self._resume: Mark | None = None
        self._committed, self._losses = 0, list[Any]()
        self._steps = 0

    def run(self, fit: Callable[[], None]) -> None:
        """Call ``fit``. Training starts to recover once Lightning has set up the data and called ``on_train_start``."""
        loop, fetchers = self._loop, importlib.import_module(self._package.__name__ + ".loops.fetchers")._DataFetcher
        create = fetchers.__iter__
        wrap(fetchers, "__iter__", self._create)
        wrap(self._trainer, "_run_sanity_check", self._check_sanity)
        wrap(loop, "on_run_start", self._start)
        try:
            fit()
        finally:
            fetchers.__iter__ = create
            del loop.on_run_start, self._trainer._run_sanity_check
            vars(loop.epoch_loop).pop("advance", None)

    def _check_sanity(self, inner: Callable[[], None]) -> None:
        """Make the collectives before training independent of whether Lightning runs its sanity check."""
        trainer = self._trainer
        if trainer.enable_validation:
            trainer.validating = True
            self._loop.epoch_loop.val_loop.setup_data()
            trainer.training = True
        if not setup.replaying:
            with setup.skipped():
                inner()

    def _create(self, inner: Callable[..., Any], fetcher: Any) -> Any:
        if fetcher is self._loop._data_fetcher:
            self._position = Position(fetcher.combined_loader.flattened)
            self._position.begin(self._resume)
        return inner(fetcher)

    def _start(self, inner: Callable[[], None]) -> None:
        inner()
        trainer, steps = self._trainer, self._trainer.estimated_stepping_batches
        self._steps = int(steps) if 0 < steps < math.inf else 0
        unsupported = {
            "a training_step with dataloader_iter": not hasattr(self._loop._data_fetcher, "batches"),
            "a val_check_interval in units of time": trainer._val_check_time_interval is not None,
            "reload_dataloaders_every_n_epochs": trainer.reload_dataloaders_every_n_epochs,
        }
        self._session = session.start(self._state, next((f"{what} is not supported" for what, used in unsupported.items() if used), ""))
        if not self._session:
            return
        self._mark = self._position.mark()
        self._session.state.private["the loops"] = self
        wrap(self._loop.epoch_loop, "advance", self._advance)
        fit = self

        class Reports(self._package.Callback):  # type: ignore[misc,name-defined]
            def on_train_batch_end(self, trainer: Any, module: Any, outputs: Any, *_: Any) -> None:
                if isinstance(loss := outputs.get("loss") if isinstance(outputs, dict) else outputs, torch.Tensor):
                    fit._losses.append(loss.detach())

            def on_validation_end(self, trainer: Any, module: Any) -> None:
                session.report({name: value for name, value in trainer.callback_metrics.items() if name in fit._validated()})

        trainer.callbacks.insert(0, reports := Reports())
        try:
            self._session.run(self._run_epochs)
        finally:
            trainer.callbacks.remove(reports)

    def _validated(self) -> set[str]:
        return {result.meta.name for result in self._loop.epoch_loop.val_loop._results.values()}

    def _state(self) -> State:
        trainer = self._trainer
        given = {type(trainer.lightning_module).__name__: trainer.lightning_module, "the wrapped model": trainer.strategy.model}
        given.update({f"optimizer {i}": optimizer for i, optimizer in enumerate(trainer.optimizers)})
        given.update({f"scheduler {i}": config.scheduler for i, config in enumerate(trainer.lr_scheduler_configs)})
        state = State({**given, "the gradient scaler": getattr(trainer.precision_plugin, "scaler", None), "the data module": trainer.datamodule})
        for i, callback in enumerate(trainer.callbacks):
            name = type(callback).__name__
            if type(callback).state_dict is not self._package.Callback.state_dict:
                state.private[f"callback {i} ({name})"] = callback
            if values.is_users_class(type(callback)) or isinstance(callback, self._package.callbacks.Checkpoint):
                state.private[f"the attributes of callback {i} ({name})"] = values.Values(
                    vars(callback), name + "." if values.is_users_class(type(callback)) else None
                )
        return state

    def _run_epochs(self, resumes: bool) -> None:
        assert self._session
        loop, trainer = self._loop, self._trainer
        self._committed, self._losses = trainer.global_step, []
        if self._resume and self._session.done:
            return self._position.arrive(self._resume)
        if resumes:
            torch.set_grad_enabled(True)
            self._abandon_validation()
        while not self._is_done():
            try:
                loop.on_advance_start()
                loop.advance()
                loop.on_advance_end()
            except StopIteration:
                break
            finally:
                loop.on_iteration_done()
        self._session.done = True
        self._commit()

    def _is_done(self) -> bool:
        """Return whether the fit loop is done, without the message that Lightning prints when it finds that itself."""
        module = sys.modules[type(self._loop).__module__]
        announce, vars(module)["rank_zero_info"] = module.rank_zero_info, lambda *_: None
        try:
            return bool(self._loop.done)
        finally:
            vars(module)["rank_zero_info"] = announce

    def _abandon_validation(self) -> None:
        self._trainer.training = True
        self._trainer.lightning_module._current_fx_name = None
        self._loop.epoch_loop.val_loop._results.clear()

    def _advance(self, inner: Callable[..., None], fetcher: Any) -> None:
        assert self._session
        if self._resume:
            mark = self._resume
            iter(fetcher)
            self._position.skip(fetcher, mark, fetcher.combined_loader.flattened)
            self._session.load()  # undo what the start of the epoch has repeated
            self._resume, self._mark = None, mark
            fetcher.fetched, fetcher.done = self._fetched
        elif not self._loop.epoch_loop.restarting:
            self._commit()
        else:
            self._mark = self._position.mark()
        before = fetcher.fetched
        inner(fetcher)
        if fetcher.fetched != before or self._loop.epoch_loop.batch_progress.is_last_batch:
            self._position.fetched(self._mark)

    def _commit(self) -> None:
        assert self._session
        trainer = self._trainer
        self._mark = self._position.mark()
        stepped = trainer.global_step != self._committed
        if stepped or self._session.done:
            loss = float(sum(self._losses)) if self._losses else None  # Lightning has divided by the number of accumulated batches
            self._committed, self._losses = trainer.global_step, []
            self._session.commit(stepped, loss, self._steps, trainer.current_epoch + (self._mark.taken > 0 and not self._session.done))

    def state_dict(self) -> dict[str, Any]:
        trainer, fetcher = self._trainer, self._loop._data_fetcher
        return {
            "mark": self._mark,
            "fetched": (fetcher.fetched, fetcher.done),
            "loops": {name: value for name, value in self._loop.state_dict().items() if name != "state_dict"},
            "trainer": (trainer.should_stop, trainer.accumulate_grad_batches),
            "logged": {name: getattr(trainer._logger_connector, name) for name in _LOGGED},
            "results": {key: _sums(result) for key, result in self._loop.epoch_loop._results.items() if result.is_tensor},
        }

    def load_state_dict(self, saved: dict[str, Any]) -> None:
        trainer, epochs = self._trainer, self._loop.epoch_loop
        self._resume, self._fetched = saved["mark"], saved["fetched"]
        self._loop.load_state_dict(saved["loops"])
        for loop in (self._loop, epochs, epochs.val_loop, epochs.automatic_optimization, epochs.manual_optimization):
            loop.on_iteration_done()  # Lightning's own resume logic must stay out of this
        trainer.should_stop, trainer.accumulate_grad_batches = saved["trainer"]
        vars(trainer._logger_connector).update(saved["logged"])
        epochs._results.clear()
        for key, (meta, sync, sums) in saved["results"].items():
            meta.sync = self._results._Sync(fn=trainer.strategy.reduce, **sync)
            epochs._results[key] = self._results._ResultMetric(meta, True)
            vars(epochs._results[key]).update(sums)


def _sums(result: Any) -> tuple[Any, dict[str, Any], dict[str, Any]]:
    """Return what ``self.log`` has accumulated under one name, without its references to the strategy."""
    meta = copy.copy(result.meta)
    sync, meta._sync = meta.sync, None
    sums = {name: value for name, value in vars(result).items() if name in ("value", "cumulated_batch_size", "has_reset", "_update_count", "_forward_cache")}
    return meta, {"_should": sync.should, "rank_zero_only": sync.rank_zero_only}, sums
