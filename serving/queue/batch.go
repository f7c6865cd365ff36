package queue

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/serving"
)

// A batch holds requests that a model computes together.
type batch struct {
	q        *Queue
	model    serving.Model
	requests []*request
	rows     int
	in       []serving.Tensor
	memory   [][]byte
}

func newBatch(q *Queue, m serving.Model) *batch {
	return &batch{q: q, model: m, in: make([]serving.Tensor, len(q.inputs)), memory: make([][]byte, len(q.inputs))}
}

func (b *batch) begin() { b.requests, b.rows = b.requests[:0], 0 }

// take adds request r to the batch if there is room and r's rows have the same shapes as those in the batch. It
// reports whether r can be removed from the queue: either r was added, or its caller has stopped waiting.
func (b *batch) take(r *request) bool {
	if len(b.requests) > 0 && (b.q.alone || b.rows+r.rows > b.q.most || !alike(b.requests[0].in, r.in)) {
		return false
	}
	if !r.taken.CompareAndSwap(false, true) {
		return true
	}
	b.requests = append(b.requests, r)
	b.rows += r.rows
	return true
}

// alike reports whether the rows of a and b have the same shapes. Text inputs can vary in length.
func alike(a, b []serving.Tensor) bool {
	return slices.EqualFunc(a, b, func(a, b serving.Tensor) bool { return slices.Equal(a.Shape[1:], b.Shape[1:]) })
}

func (b *batch) run() {
	if len(b.requests) == 0 {
		return
	}
	begin := time.Now()
	out, err := b.compute()
	if b.q.observe != nil {
		work := Work{Rows: b.rows, Requests: len(b.requests), Took: time.Since(begin)}
		for _, r := range b.requests {
			work.Waited += begin.Sub(r.since)
		}
		b.q.observe(work)
	}
	if err == nil {
		err = b.distribute(out)
	}
	if err != nil && len(b.requests) > 1 {
		b.alone()
		return
	}
	for _, r := range b.requests {
		if err != nil {
			r.out, r.err = nil, err
		}
		close(r.done)
	}
}

// alone reruns the requests of a failed batch individually, so that one bad request does not fail the others.
func (b *batch) alone() {
	for _, r := range append([]*request(nil), b.requests...) {
		b.requests, b.rows = append(b.requests[:0], r), r.rows
		b.run()
	}
}

// compute concatenates the inputs, if there are several requests, and runs the model. A panic in the model becomes
// an error instead of crashing the server.
func (b *batch) compute() (out []serving.Tensor, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the model failed: %v", p)
		}
	}()
	if len(b.requests) == 1 {
		return b.model.Run(b.requests[0].in)
	}
	for i, spec := range b.q.inputs {
		b.memory[i] = b.memory[i][:0]
		for _, r := range b.requests {
			b.memory[i] = append(b.memory[i], r.in[i].Data...)
		}
		shape := append([]int{b.rows}, b.requests[0].in[i].Shape[1:]...)
		b.in[i] = serving.Tensor{Name: spec.Name, Type: spec.Type, Shape: shape, Data: b.memory[i]}
	}
	return b.model.Run(b.in)
}

// distribute splits a batch's output tensors by row and gives each request its own rows.
func (b *batch) distribute(out []serving.Tensor) error {
	if len(b.requests) == 1 { // its outputs need not have a batch dimension
		b.requests[0].out = out
		return nil
	}
	for _, t := range out {
		if t.Rows() != b.rows {
			return fmt.Errorf("the model failed: output %s has %d rows, want %d", t.Name, t.Rows(), b.rows)
		}
	}
	at := 0
	for _, r := range b.requests {
		r.out = make([]serving.Tensor, len(out))
		for i, t := range out {
			part := t.Part(at, at+r.rows)
			part.Data = slices.Clone(part.Data)
			r.out[i] = part
		}
		at += r.rows
	}
	return nil
}
