// Package optimizer provides optimizers for a worker.State: SGD, Adam, AdamW, Muon, LAMB, LARS, RMSProp and AdaGrad.
// They follow torch.optim, or the original papers if PyTorch has no equivalent, and their zero values use PyTorch's
// defaults unless noted. The learning rate comes from the State's schedule. Pruned adds magnitude pruning to any of
// them.
//
// Optimizer state is stored in tensors, so it is sent to new ranks and saved in checkpoints. A step allocates
// nothing. Except for Muon's matrix multiplications, it gives bit-identical results on every CPU.
//
// Set an optimizer's fields before training and do not change them afterwards. An optimizer belongs to one
// worker.State.
package optimizer

import "github.com/gorun-ml/gorun/worker"

// Vectors reports whether p has fewer than two dimensions, like biases and normalization scales. It is the usual
// choice for Exclude.
func Vectors(p worker.Tensor) bool { return len(p.Shape) < 2 }
