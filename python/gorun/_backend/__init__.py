"""Implementation of ``gorun.distributed``."""
