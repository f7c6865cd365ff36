package queue

import (
	"context"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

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
		if err != nil {
			return nil, err
		}
		if out == nil {
			out = answer
			for i := range out { // allocate the full outputs once
				out[i].Shape = slices.Clone(out[i].Shape)
				out[i].Data = append(make([]byte, 0, len(out[i].Data)*(rows/n+1)), out[i].Data...)
			}
			continue
		}
		for i := range out {
			out[i].Data = append(out[i].Data, answer[i].Data...)
			out[i].Shape[0] += answer[i].Shape[0]
		}
	}
	return out, nil
}
