"""A Lightning script that does not mention gorun."""

import os

import kills
import lightning
import torch
import torchmetrics
from lightning.pytorch.callbacks import ModelCheckpoint
from torch.utils.data import DataLoader


class Classifier(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.network = kills.network()
        self.accuracy = torchmetrics.Accuracy("multiclass", num_classes=4)
        self.outputs, self.history = [], []

    def training_step(self, batch, _):
        kills.moment("forward", self.global_step)
        logits = self.network(batch[0])
        loss = torch.nn.functional.cross_entropy(logits, batch[1])
        self.accuracy(logits, batch[1])
        self.log("loss", loss, on_epoch=True, sync_dist=True)
        self.log("accuracy", self.accuracy, on_epoch=True, on_step=False)
        return loss

    def on_train_batch_end(self, *_):
        kills.moment("optimizer", self.global_step)

    def on_train_epoch_end(self):
        self.history += [self.trainer.callback_metrics[name].item() for name in ("loss_epoch", "accuracy")]
        kills.moment("save", self.current_epoch)

    def validation_step(self, batch, _):
        self.outputs.append(torch.nn.functional.cross_entropy(self.network(batch[0]), batch[1]))
        if not self.trainer.sanity_checking:
            kills.moment("evaluation", self.current_epoch)

    def on_validation_epoch_end(self):
        self.log("val_loss", sum(self.outputs), sync_dist=True)
        self.outputs.clear()

    def configure_optimizers(self):
        optimizer = torch.optim.AdamW(self.parameters(), 1e-3)
        return [optimizer], [torch.optim.lr_scheduler.StepLR(optimizer, 1, 0.5)]


lightning.seed_everything(0)
model, best = Classifier(), ModelCheckpoint(monitor="val_loss")
devices = int(os.environ["WORLD_SIZE"])
trainer = lightning.Trainer(accelerator="cpu", devices=devices, max_epochs=3, accumulate_grad_batches=2, callbacks=[best], log_every_n_steps=1)
kills.started()
trainer.fit(model, DataLoader(kills.Noisy(56), 4, shuffle=True), DataLoader(kills.Noisy(16), 4))
kills.result(model, trainer.global_step, model.history, best.best_model_score.item(), os.path.relpath(best.best_model_path))
