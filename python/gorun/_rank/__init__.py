"""This process as a rank of a gorun job: what gorun.numpy and gorun.torch have in common."""
