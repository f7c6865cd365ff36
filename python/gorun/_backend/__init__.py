"""The parts of ``gorun.distributed``."""
