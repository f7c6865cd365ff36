"""Rendezvous and hang detection for torch.distributed jobs that gorun starts, with any backend."""
