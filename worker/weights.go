package worker

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
)

// weights holds alternative values for the model's tensors, in the same order. They are either the moving average
// or the weights of the best validation.
type weights []Tensor

// prepareWeights allocates the averaged and the best weights, and returns their tensors.
func (st *State) prepareWeights() (tensors []Tensor, err error) {
	if !(st.Average >= 0 && st.Average < 1) {
		return nil, BadInput(fmt.Errorf("worker.State: Average is %v: want a decay below 1, such as 0.999", st.Average))
	}
	bound := st.boundNodes()
	like := func(prefix string) (w weights) {
		w = weights{} // non-nil even if the model has only row-sharded tables
		for _, t := range st.model {
			if slices.Contains(bound, t.Name) { // a bound node has no copy, and always has its current value
				w = append(w, t)
				continue
			}
			t.Data.Bytes = aligned(len(t.Data.Bytes))
			w, tensors = append(w, t), append(tensors, Tensor{Name: prefix + t.Name, Shape: t.Shape, Data: t.Data})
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

// aligned allocates memory that is aligned for any element type.
func aligned(bytes int) []byte { return kernels.Of(make([]int64, (bytes+7)/8)).Bytes[:bytes] }

// updateAverage updates the moving average after a step. It applies Adam-style bias correction, so that the initial
// weights do not contribute.
func (st *State) updateAverage() error {
	for _, second := range st.backups() {
		if second != nil {
			second.step = st.step
			_ = second.updateAverage() // only a GPU can fail
		}
	}
	if st.average == nil {
		return st.host.broken()
	}
	if err := st.placement.Download(); err != nil {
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

// averageShare returns the coefficient of the given step's weights in the average.
func (st *State) averageShare(step int) float32 {
	return float32((1 - st.Average) / (1 - math.Pow(st.Average, float64(step))))
}

// approach moves mean toward now by the fraction share.
func approach(mean, now []float32, share float32) {
	for j, x := range now {
		mean[j] += float32(share * (x - mean[j])) // the conversion prevents a fused multiply-add
	}
}

// averaged returns the averaged weights, or nil if there are none yet.
func (st *State) averaged() weights {
	if st.step == 0 {
		return nil
	}
	return st.average
}

// keepBest saves the weights that were just validated (the moving average, if there is one) as the best weights.
func (st *State) keepBest() error {
	st.tables.keepBest()
	for _, second := range st.backups() {
		if second != nil {
			_ = second.keepBest() // only a GPU can fail
		}
	}
	from := st.averaged()
	if from == nil {
		from = st.model
	}
	st.fsdp.keepBest(st)
	err := st.placement.Download()
	for i := st.host.shared(); i < len(from); i++ {
		copy(st.best[i].Data.Bytes, from[i].Data.Bytes)
	}
	return err
}

func (s *Session) usesBest() bool {
	return s.loop > 0 && s.st.best != nil && s.st.record.counts[bestStep] > 0
}

// chosen returns the weights that Evaluate, Save and Trained use, or nil for the current weights.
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
