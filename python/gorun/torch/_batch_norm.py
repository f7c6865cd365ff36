"""Batch normalization over the samples of all ranks."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn.modules.batchnorm import _BatchNorm

from gorun._rank.codes import ReduceOp
from gorun._rank.job import job
from gorun.torch._autograd import allreduce


class SyncBatchNorm(_BatchNorm):  # type: ignore[misc]
    """Batch normalization synchronized across ranks.

    It takes the same arguments as ``BatchNorm1d``, ``BatchNorm2d`` and ``BatchNorm3d``. Ranks may have different batch
    sizes.
    """

    def _check_input_dim(self, input: Tensor) -> None:
        if input.dim() < 2:
            raise ValueError(f"SyncBatchNorm of shape {list(input.shape)}: want samples, channels and any further axes")

    def forward(self, input: Tensor) -> Tensor:
        if not self.training or job.place.size == 1:
            return super().forward(input)
        self._check_input_dim(input)
        x = input.to(torch.promote_types(input.dtype, torch.float32))
        axes, channels = [0, *range(2, x.dim())], [-1] + [1] * (x.dim() - 2)
        # Use two passes, because the one-pass variance formula loses precision when the mean is large.
        sums = allreduce(torch.cat([x.sum(axes), x.new_tensor([x.numel() // x.shape[1]])]), name="SyncBatchNorm's sums", op=ReduceOp.Sum)
        count = sums[-1].detach()
        mean = sums[:-1] / count
        centred = x - mean.view(channels)
        variance = allreduce(centred.square().sum(axes), name="SyncBatchNorm's squares", op=ReduceOp.Sum) / count
        if self.track_running_stats:
            self.num_batches_tracked.add_(1)
            weight = 1 / float(self.num_batches_tracked) if self.momentum is None else self.momentum
            self.running_mean.lerp_(mean.detach().to(self.running_mean), weight)
            self.running_var.lerp_((variance.detach() * count / (count - 1)).to(self.running_var), weight)
        out = centred * (variance + self.eps).rsqrt().view(channels)
        if self.affine:
            out = out * self.weight.view(channels) + self.bias.view(channels)
        return out.to(input.dtype)
