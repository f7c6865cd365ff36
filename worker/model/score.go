package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

// ScoreTargetsOnly tells Score, and PredictChunk with scored set, whether the caller reads a sequence's outputs only
// at the positions that have a target. If so, they may skip the positions after a row's last target and return
// zeros there. The losses are the same either way.
func (m *Model) ScoreTargetsOnly(only bool) { m.targetsOnly = only }

// Score is like Forward, but also returns the loss of each row. Its pass is compiled on the first call, because
// most programs never need it.
func (m *Model) Score() (outputs worker.Tensor, losses []float32, err error) {
	targetsOnly := m.targetsOnly
	if m, err = m.active(); err != nil {
		return outputs, nil, err
	}
	b := m.batch
	score, scoring := &b.scores[0], b.Scoring
	if targetsOnly && b.scoringTargets != nil {
		score, scoring = &b.scores[1], b.scoringTargets
	}
	switch {
	case b.rows == 0:
		return outputs, nil, errNotCompiled
	case scoring == nil:
		return outputs, nil, errors.New("the model's Batch has no Scoring")
	case *score == nil:
		pass, err := scoring(b.device)
		if err != nil {
			return outputs, nil, fmt.Errorf("compiling the model's losses: %w", err)
		}
		*score = pass
	}
	if err := m.run(*score, op.Draw{SumParts: m.sumParts}, nil); err != nil {
		return outputs, nil, err
	}
	data, err := (*score).Read(0)
	if err == nil {
		losses, err = (*score).Read(1)
	}
	return worker.Tensor{Name: "outputs", Shape: slices.Clone(b.Shape), Data: kernels.Of(data)}, losses, err
}
