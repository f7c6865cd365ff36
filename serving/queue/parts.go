package queue

import (
	"context"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
)

// responseCopies is the memory that a response takes, as a multiple of the size of its tensors. JSON takes three times as
// much as float32, and its buffer is copied as it grows.
const responseCopies = 8

// checkAnswerSize refuses a request of many rows whose answer won't fit into memory, at the cost of computing one row.
// It skips models with small outputs.
func (q *Queue) checkAnswerSize(ctx context.Context, in []serving.Tensor, rows int) error {
	large := func(s serving.Spec) bool { return slices.Contains(s.Shape[1:], serving.Open) || s.Row() > 1024 }
	if q.alone || rows < 32 || !q.inputs[0].Batched() || !slices.ContainsFunc(q.outputs, large) {
		return nil
	}
	first := make([]serving.Tensor, len(in))
	for i := range in {
		first[i] = in[i].Part(0, 1)
	}
	out, err := q.run(ctx, first, 1)
	if err != nil {
		return err
	}
	return perrow.CheckMemory(out, responseCopies*float64(rows))
}

// inParts splits a request that exceeds the batch size and runs the parts in sequence, so that other requests can
// run in between.
func (q *Queue) inParts(ctx context.Context, in []serving.Tensor, rows int) (out []serving.Tensor, err error) {
	if q.alone {
		return nil, &serving.BadRequest{Err: fmt.Errorf("%d rows in a request, at most %d are allowed "+
			"for a model whose outputs depend on the other rows or have no batch dimension: "+
			"see the server's --max-batch", rows, q.most)}
	}
	part := make([]serving.Tensor, len(in))
	for at := 0; at < rows; at += q.most {
		n := min(q.most, rows-at)
		for i := range in {
			part[i] = in[i].Part(at, at+n)
		}
		answer, err := q.run(ctx, part, n)
		if err == nil {
			out, err = perrow.Append(out, answer, rows)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}
