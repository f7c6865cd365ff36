"""What gorun adds to a torch.distributed job that it has started, whatever the backend."""
