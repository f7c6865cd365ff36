package model

import (
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/op"
)

// Targets describes a loss that is a mean over the class labels of a row, and that ignores negative labels, like
// ignore_index in PyTorch. Each row is weighted by the fraction of its labels that are not ignored. The weighted
// sum of the rows' losses, divided by the sum of the weights, is then the mean over all such labels. If no label is
// ignored, each weight is exactly 1.
type Targets struct {
	Input int // index of the class labels in Batch.Inputs
	// Weights replaces Batch.Mask as the gradient of the rows' losses. The model fills it before each training
	// pass. The mask is left unchanged, because batch norms must still include rows whose labels are all ignored.
	Weights []float32
}

// IgnorableTargets returns the index of the input that holds the labels, if the loss ignores negative labels and
// averages over the rest. Sessions use it to count the labels in the global batch.
func (m *Model) IgnorableTargets() (input int, ok bool) {
	if t := m.activeOrSelf().batch.Targets; t != nil {
		return t.Input, true
	}
	return 0, false
}

// weigh sets each row's loss weight to its mask value times the fraction of its labels that are not ignored.
func (b *batch) weigh() {
	labels := kernels.As[float32](b.Inputs[b.Targets.Input].Data)
	width := len(labels) / b.rows
	for i, mask := range b.Mask {
		counted := 0
		for _, y := range labels[i*width:][:width] {
			if y >= 0 {
				counted++
			}
		}
		b.Targets.Weights[i] = mask * (float32(counted) / float32(width))
	}
}

// weights returns the factor of each row's loss in the last training pass.
func (b *batch) weights() []float32 {
	if b.Targets != nil {
		return b.Targets.Weights
	}
	return b.Mask
}

// meanOver reports whether n is a cross-entropy over the class labels in target, or a weighted sum of such losses,
// as with an auxiliary head. Any other loss may have terms that also apply to rows without labels.
func (n *node) meanOver(target *node) bool {
	switch n.op.(type) {
	case op.CrossEntropyIndex, op.CrossEntropyPart:
		labels := n.in[1]
		for isReshape(labels) {
			labels = labels.in[0]
		}
		return labels == target
	case op.Scale, op.Reshape, op.Copy:
		return n.in[0].meanOver(target)
	}
	isSum := n.op == op.Add{} || n.op == op.Pairwise{F: "+"}
	return isSum && n.in[0].meanOver(target) && n.in[1].meanOver(target)
}

func isReshape(n *node) bool {
	_, ok := n.op.(op.Reshape)
	return ok
}
