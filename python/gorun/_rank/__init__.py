"""This process as a rank of a gorun job: the code shared by gorun.numpy and gorun.torch."""
