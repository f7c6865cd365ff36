package queue

import (
	"context"
	"fmt"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/perrow"
)

// responseCopies is the memory that a response takes, as a multiple of the size of its tensors. JSON takes three times as
// much as float32, and its buffer is copied as it grows.
const responseCopies = 8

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
		if err == nil && out == nil {
			err = perrow.CheckMemory(answer, responseCopies*float64(rows)/float64(n))
		}
		if err == nil {
			out, err = perrow.Append(out, answer, rows)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}
