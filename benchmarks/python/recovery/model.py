"""The GPT that the hand-written loops train."""

import probe
import torch
from torch import nn


class GPT(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.tokens, self.positions = nn.Embedding(probe.VOCABULARY, probe.WIDTH), nn.Embedding(probe.LENGTH, probe.WIDTH)
        self.layers = nn.ModuleList(nn.TransformerEncoderLayer(probe.WIDTH, 4, 4 * probe.WIDTH, batch_first=True, norm_first=True) for _ in range(probe.LAYERS))
        self.head = nn.Linear(probe.WIDTH, probe.VOCABULARY)

    def forward(self, text: torch.Tensor) -> torch.Tensor:
        x, mask = self.tokens(text[:, :-1]) + self.positions.weight, nn.Transformer.generate_square_subsequent_mask(probe.LENGTH)
        for layer in self.layers:
            x = layer(x, mask, is_causal=True)
        return nn.functional.cross_entropy(self.head(x).flatten(0, 1), text[:, 1:].flatten())


def batch() -> torch.Tensor:
    """Return random text."""
    return torch.randint(probe.VOCABULARY, (probe.BATCH, probe.LENGTH + 1))
