package queue

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/serving"
)

// reverser answers each row with its bytes the other way round, when it is let go.
type reverser struct {
	let  chan struct{} // a value for each batch; nil: at once
	rows []int         // of the batches
}

func (*reverser) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.UINT8, Shape: []int{serving.Open, 3}}}
}

func (*reverser) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.UINT8, Shape: []int{serving.Open, 3}}}
}

func (m *reverser) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	if m.let != nil {
		<-m.let
	}
	m.rows = append(m.rows, in[0].Rows())
	out := serving.Tensor{Name: "y", Type: serving.UINT8, Shape: in[0].Shape}
	for row := in[0].Data; len(row) > 0; row = row[3:] {
		if row[0] == 255 {
			panic("255")
		}
		out.Data = append(out.Data, row[2], row[1], row[0])
	}
	return []serving.Tensor{out}, nil
}

func rows(values ...byte) []serving.Tensor {
	return []serving.Tensor{{Name: "x", Type: serving.UINT8, Shape: []int{len(values) / 3, 3}, Data: values}}
}

func TestWhatIsQueuedGoesThroughTheModelAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &reverser{let: make(chan struct{})}
		q := New([]serving.Model{m}, 4, 16, nil)
		var wg sync.WaitGroup
		for i := range byte(7) {
			wg.Go(func() {
				out, err := q.Run(t.Context(), rows(i, 10, 20))
				if err != nil || !bytes.Equal(out[0].Data, []byte{20, 10, i}) || out[0].Rows() != 1 {
					t.Errorf("request %d: %v, %v", i, out, err)
				}
			})
			synctest.Wait() // the first is with the model, the others wait
		}
		for range 3 {
			m.let <- struct{}{}
			synctest.Wait()
		}
		wg.Wait()
		q.Close()
		if len(m.rows) != 3 || m.rows[0] != 1 || m.rows[1] != 4 || m.rows[2] != 2 {
			t.Errorf("batches of %v rows, want 1, 4 and 2", m.rows)
		}
	})
}

// lengths answers rows of any length with all that it is given at once.
type lengths struct{ *reverser }

func (lengths) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.UINT8, Shape: []int{serving.Open, serving.Open}}}
}

func (m lengths) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	<-m.let
	m.rows = append(m.rows, in[0].Rows())
	return in, nil
}

// Texts of different lengths don't make one tensor, even where their numbers would fit into it.
func TestRequestsOfDifferentLengthsAreNotJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &reverser{let: make(chan struct{}, 8)}
		q := New([]serving.Model{lengths{m}}, 8, 16, nil)
		var wg sync.WaitGroup
		for i, length := range []int{1, 4, 2, 2, 4} {
			wg.Go(func() {
				x := serving.Tensor{Name: "x", Type: serving.UINT8, Shape: []int{1, length}, Data: bytes.Repeat([]byte{byte(i)}, length)}
				out, err := q.Run(t.Context(), []serving.Tensor{x})
				if err != nil || !bytes.Equal(out[0].Data, x.Data) || !slices.Equal(out[0].Shape, x.Shape) {
					t.Errorf("request %d: %v, %v, want %v", i, out, err, x)
				}
			})
			synctest.Wait() // the first is with the model, the others wait
		}
		for range 4 {
			m.let <- struct{}{}
		}
		wg.Wait()
		q.Close()
		if !slices.Equal(m.rows, []int{1, 1, 2, 1}) {
			t.Errorf("batches of %v rows, want 1, 1, 2 and 1", m.rows)
		}
	})
}

// mixing is a model whose answers depend on what else is in a batch.
type mixing struct{ *reverser }

func (mixing) Mixes() bool { return true }

func TestAModelThatMixesRowsGetsOneRequestAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &reverser{let: make(chan struct{}, 3)}
		q := New([]serving.Model{mixing{m}}, 8, 16, nil)
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				if _, err := q.Run(t.Context(), rows(1, 2, 3, 4, 5, 6)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		for range 3 {
			m.let <- struct{}{}
		}
		wg.Wait()
		q.Close()
		if !slices.Equal(m.rows, []int{2, 2, 2}) {
			t.Errorf("batches of %v rows, want the requests'", m.rows)
		}
	})
}

// unbatched is a model that declares an output with a fixed first dimension.
type unbatched struct{ *reverser }

func (unbatched) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.UINT8, Shape: []int{2, 3}}}
}

func TestAnOutputWithoutABatchDimensionIsNotComputedInParts(t *testing.T) {
	m := &reverser{let: make(chan struct{}, 2)}
	m.let <- struct{}{}
	m.let <- struct{}{}
	q := New([]serving.Model{unbatched{m}}, 1, 16, nil)
	defer q.Close()
	var bad *serving.BadRequest
	if _, err := q.Run(t.Context(), rows(1, 2, 3, 4, 5, 6)); !errors.As(err, &bad) || len(m.rows) > 0 {
		t.Errorf("got error %v after batches of %v rows, want a refusal before any batch", err, m.rows)
	}
}

func TestRequestsThatCanNotBeAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &reverser{let: make(chan struct{}, 8)}
		q := New([]serving.Model{m}, 2, 1, nil)
		var bad *serving.BadRequest
		for _, in := range [][]serving.Tensor{
			nil, rows(),
			{{Name: "x", Type: serving.FP32, Shape: []int{1, 3}}},
			{{Name: "x", Type: serving.UINT8, Shape: []int{1, 4}, Data: make([]byte, 4)}},
			{{Name: "x", Type: serving.UINT8, Shape: []int{1, 3}, Data: make([]byte, 2)}},
			append(rows(1, 2, 3), serving.Tensor{Name: "z"}),
		} {
			if _, err := q.Run(t.Context(), in); !errors.As(err, &bad) {
				t.Errorf("%v: %v, want a bad request", in, err)
			}
		}
		gone, leave := context.WithCancel(t.Context())
		results := make(chan error, 2)
		go func() { _, err := q.Run(t.Context(), rows(1, 2, 3)); results <- err }()
		synctest.Wait()
		go func() { _, err := q.Run(gone, rows(4, 5, 6)); results <- err }()
		synctest.Wait()
		if _, err := q.Run(t.Context(), rows(7, 8, 9)); !errors.Is(err, ErrFull) {
			t.Errorf("with the queue full: %v", err)
		}
		leave()
		if err := <-results; !errors.Is(err, context.Canceled) { // while the model is busy still
			t.Error(err)
		}
		m.let <- struct{}{}
		if err := <-results; err != nil {
			t.Error(err)
		}
		if len(m.rows) != 1 {
			t.Errorf("%d batches: a request whose client had gone was computed", len(m.rows))
		}
		m.let <- struct{}{}
		if _, err := q.Run(t.Context(), rows(255, 0, 0)); err == nil {
			t.Error("a panic in the model was no error")
		}
		q.Close()
		if _, err := q.Run(t.Context(), rows(1, 2, 3)); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// TestALargeRequestIsComputedInParts joins the answers, whatever the rows are made of.
func TestALargeRequestIsComputedInParts(t *testing.T) {
	m := new(reverser)
	q := New([]serving.Model{m}, 2, 1, nil)
	out, err := q.Run(t.Context(), rows(1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15))
	if err != nil || !bytes.Equal(out[0].Data, []byte{3, 2, 1, 6, 5, 4, 9, 8, 7, 12, 11, 10, 15, 14, 13}) || !slices.Equal(out[0].Shape, []int{5, 3}) {
		t.Errorf("%v, %v", out, err)
	}
	if !slices.Equal(m.rows, []int{2, 2, 1}) {
		t.Errorf("the parts have %v rows, want 2, 2 and 1", m.rows)
	}
}

// inflater answers each row with 8 MiB.
type inflater struct{ reverser }

func (*inflater) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.UINT8, Shape: []int{serving.Open, serving.Open}}}
}

func (m *inflater) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	rows := in[0].Rows()
	m.rows = append(m.rows, rows)
	return []serving.Tensor{{Name: "y", Type: serving.UINT8, Shape: []int{rows, 8 << 20}, Data: make([]byte, rows<<23)}}, nil
}

func TestAnswerBeyondMemoryIsRefusedAfterOneRow(t *testing.T) {
	m := &inflater{}
	q := New([]serving.Model{m}, 4, 16, nil)
	defer q.Close()
	_, err := q.Run(t.Context(), rows(make([]byte, 3<<21)...)) // 16 TiB
	if !errors.As(err, new(*serving.BadRequest)) || !slices.Equal(m.rows, []int{1}) {
		t.Errorf("%v after batches of %v rows, want a refusal after one row", err, m.rows)
	}
}
