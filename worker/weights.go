package worker

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// weights are other values for the model's tensors, in the same order: their average, or the best.
type weights []Tensor

// prepareWeights makes room for the averaged and the best weights, and returns their tensors.
func (st *State) prepareWeights() (tensors []Tensor, err error) {
	if !(st.Average >= 0 && st.Average < 1) {
		return nil, BadInput(fmt.Errorf("worker.State: Average is %v: want a decay below 1, such as 0.999", st.Average))
	}
	bound := st.boundNodes()
	like := func(prefix string) (w weights) {
		w = weights{} // also for a model of divided tables only
		for _, t := range st.model {
			if slices.Contains(bound, t.Name) { // always has its current value
				w = append(w, t)
				continue
			}
			t.Data.Bytes = aligned(len(t.Data.Bytes))
			w, tensors = append(w, t), append(tensors, Tensor{prefix + t.Name, t.Shape, t.Data})
		}
		return w
	}
	if st.Average > 0 {
		st.average = like("average.")
	}
	if st.Validation.KeepBest {
		st.best = like("best.")
	}
	return tensors, nil
}

// aligned is memory for numbers of any type.
func aligned(bytes int) []byte { return kernels.Of(make([]int64, (bytes+7)/8)).Bytes[:bytes] }

// follow moves the average towards the weights after a step. Its bias is corrected as Adam's moments
// are, so that the initial weights have no part in it.
func (st *State) follow() error {
	for _, second := range st.seconds() {
		if second != nil {
			second.step = st.step
			_ = second.follow() // only a GPU can fail
		}
	}
	if st.average == nil {
		return st.host.broken()
	}
	if err := st.placement.look(); err != nil {
		return err
	}
	share := st.averageShare(st.step)
	for i := st.host.shared(); i < len(st.model); i++ {
		t := st.model[i]
		if t.Data.Type != kernels.Float32 {
			copy(st.average[i].Data.Bytes, t.Data.Bytes)
			continue
		}
		approach(kernels.As[float32](st.average[i].Data), kernels.As[float32](t.Data), share)
	}
	return st.host.broken()
}

// averageShare is the part that the weights after a step have in the average.
func (st *State) averageShare(step int) float32 {
	return float32((1 - st.Average) / (1 - math.Pow(st.Average, float64(step))))
}

// approach moves mean a share of the way to now.
func approach(mean, now []float32, share float32) {
	for j, x := range now {
		mean[j] += float32(share * (x - mean[j])) // rounded first, so that no processor fuses the two
	}
}

// averaged is the averaged weights, nil where there are none yet.
func (st *State) averaged() weights {
	if st.step == 0 {
		return nil
	}
	return st.average
}

// keepBest copies the weights that were validated.
func (st *State) keepBest() error {
	st.tables.keepBest()
	for _, second := range st.seconds() {
		if second != nil {
			_ = second.keepBest() // only a GPU can fail
		}
	}
	from := st.averaged()
	if from == nil {
		from = st.model
	}
	st.scattered.keepBest(st)
	err := st.placement.look()
	for i := st.host.shared(); i < len(from); i++ {
		copy(st.best[i].Data.Bytes, from[i].Data.Bytes)
	}
	return err
}

func (s *Session) usesBest() bool {
	return s.loop > 0 && s.st.best != nil && s.st.record.counts[bestStep] > 0
}

// chosen is the weights that Evaluate, Save and Trained use; nil for those that are trained.
func (s *Session) chosen() weights {
	if s.usesBest() {
		return s.st.best
	}
	return s.st.averaged()
}

// swap exchanges w with the values of the model's tensors. A second call undoes it.
func (w weights) swap(model []Tensor) {
	for i, t := range w {
		exchangeBytes(t.Data.Bytes, model[i].Data.Bytes)
	}
}

// exchangeBytes exchanges a with the beginning of b.
func exchangeBytes(a, b []byte) {
	var between [4096]byte
	for len(a) > 0 {
		n := copy(between[:], a)
		copy(a, b[:n])
		copy(b, between[:n])
		a, b = a[n:], b[n:]
	}
}
