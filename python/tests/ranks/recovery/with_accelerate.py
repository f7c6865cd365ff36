"""An accelerate loop, whose loader shuffles with a shared generator and reads one batch ahead."""

import kills
import torch
from accelerate import Accelerator

from gorun import recovery

accelerator = Accelerator(cpu=True, gradient_accumulation_steps=2)
kills.started()
torch.manual_seed(accelerator.process_index)
model = kills.network()
optimizer = torch.optim.AdamW(model.parameters(), 1e-3)
scheduler = torch.optim.lr_scheduler.LinearLR(optimizer, 1, 0.1, 30)
loader = torch.utils.data.DataLoader(kills.Noisy(56), 4, shuffle=True)
model, optimizer, loader, scheduler = accelerator.prepare(model, optimizer, loader, scheduler)
batches = 0
for _ in recovery.steps(range(3), model):
    with recovery.attempt():
        for x, y in recovery.steps(loader):
            kills.moment("forward", batches)
            with accelerator.accumulate(model):
                loss = torch.nn.functional.cross_entropy(model(x), y)
                accelerator.backward(loss)
                optimizer.step()
                scheduler.step()
                optimizer.zero_grad()
            batches += 1
kills.result(model, batches)
