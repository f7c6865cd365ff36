package cuda

import "fmt"

// Logits describes a tensor of Rows × Positions × Classes. A row's loss is the mean over its positions.
type Logits struct{ Rows, Positions, Classes int }

// CrossEntropy computes the loss of each row. labels holds class probabilities and has the same shape as logits.
func CrossEntropy(s *Stream, loss, logits, labels Pointer, l Logits) error {
	return l.mean(s, loss, 0, func(each Pointer) error {
		return s.launch("crossEntropy", l.each(), at(each), at(logits), at(labels), size(l.Classes))
	})
}

// CrossEntropyGradient computes the gradient of the logits from g, the gradient of each row's loss. Rows whose g is
// 0 may hold any logits and labels.
func CrossEntropyGradient(s *Stream, dst, logits, labels, g Pointer, l Logits) error {
	return s.launch("crossEntropyGradient", l.each(), at(dst), at(logits), at(labels), at(g), size(l.Positions), size(l.Classes))
}

// CrossEntropyIndex is like CrossEntropy, but labels holds one class index per position. Positions with a negative
// index are ignored.
func CrossEntropyIndex(s *Stream, loss, logits, labels Pointer, l Logits) error {
	return l.mean(s, loss, labels, func(each Pointer) error {
		return s.launch("crossEntropyIndex", l.each(), at(each), at(logits), at(labels), size(l.Classes), s.device.report())
	})
}

// CrossEntropyIndexGradient computes the gradient of CrossEntropyIndex.
func CrossEntropyIndexGradient(s *Stream, dst, logits, labels, g Pointer, l Logits) error {
	return s.launch("crossEntropyIndexGradient", l.each(), at(dst), at(logits), at(labels), at(g), size(l.Positions), size(l.Classes), s.device.report())
}

// each returns a launch grid with one thread block per position of every row.
func (l Logits) each() grid { return blocks(l.Rows*l.Positions, l.Classes) }

// mean computes each row's loss as the mean over its positions, and stores it in the buffer loss. The callback must
// enqueue a kernel that writes the loss of each position to the buffer that it is given.
func (l Logits) mean(s *Stream, loss, labels Pointer, of func(each Pointer) error) error {
	if l.Positions == 1 {
		return of(loss)
	}
	if 4*l.Rows*l.Positions > scratchBytes {
		return fmt.Errorf("cross-entropy of %d × %d positions: the GPU kernels support at most %d", l.Rows, l.Positions, scratchBytes/4)
	}
	if err := of(s.scratch); err != nil {
		return err
	}
	return s.launch("meanLoss", s.over(l.Rows), at(loss), at(s.scratch), at(labels), size(l.Rows), size(l.Positions))
}

// SquaredError computes ½ Σ (y − target)² for each row of n elements.
func SquaredError(s *Stream, loss, y, target Pointer, rows, n int) error {
	return s.launch("squaredError", blocks(rows, n), at(loss), at(y), at(target), size(n))
}

// SquaredErrorGradient computes the gradient of y from g, the gradient of each row's loss. Rows whose g is 0 may
// hold any y and target.
func SquaredErrorGradient(s *Stream, dst, y, target, g Pointer, rows, n int) error {
	return s.launch("squaredErrorGradient", s.over(rows*n), at(dst), at(y), at(target), at(g), size(rows*n), size(n))
}
