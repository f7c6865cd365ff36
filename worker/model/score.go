package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

// Score is like Forward, but also returns the loss of each row. Its pass is compiled on the first call, because
// most programs never need it.
func (m *Model) Score() (outputs worker.Tensor, losses []float32, err error) {
	if m, err = m.active(); err != nil {
		return outputs, nil, err
	}
	b := m.batch
	switch {
	case b.rows == 0:
		return outputs, nil, errNotCompiled
	case b.Scoring == nil:
		return outputs, nil, errors.New("the model's Batch has no Scoring")
	case b.score == nil:
		pass, err := b.Scoring(b.device)
		if err != nil {
			return outputs, nil, fmt.Errorf("compiling the model's losses: %w", err)
		}
		b.score = pass
	}
	if err := m.run(b.score, op.Draw{SumParts: m.sumParts}, nil); err != nil {
		return outputs, nil, err
	}
	data, err := b.score.Read(0)
	if err == nil {
		losses, err = b.score.Read(1)
	}
	return worker.Tensor{Name: "outputs", Shape: slices.Clone(b.Shape), Data: kernels.Of(data)}, losses, err
}
