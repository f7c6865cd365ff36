"""Import ahead of time what training libraries import lazily."""

from __future__ import annotations

import contextlib
import importlib
import sys

# By library, the modules that it first imports when a model, an optimizer or a trainer is created.
_LAZY = {
    "torch": [
        "torch._dynamo",
        "torch.distributed.fsdp",
        "torch.distributed.tensor",
        "torch.distributed.algorithms.join",
        "torch.distributed.algorithms.ddp_comm_hooks",
        "numpy.random",
    ],
    "transformers": ["transformers.modeling_utils", "transformers.modeling_layers", "transformers.generation.utils", "transformers.masking_utils"],
}


def preload() -> None:
    """Import the slow submodules of the libraries that the script has already imported."""
    for library, names in _LAZY.items():
        spec = getattr(sys.modules.get(library), "__spec__", None)
        if spec is None or getattr(spec, "_initializing", False):
            continue
        for name in names:
            with contextlib.suppress(ImportError):  # not in this version
                importlib.import_module(name)
