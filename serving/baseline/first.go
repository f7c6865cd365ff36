package baseline

import (
	"sync"
	"sync/atomic"

	"github.com/gorun-ml/gorun/serving"
)

// First checks the first requests to a model for wrongly scaled inputs, by comparing them with the model's
// baseline. It stops once it has enough data. It is safe for concurrent use.
type First struct {
	before []Distribution
	say    func(why string)

	enough atomic.Bool
	mu     sync.Mutex
	given  collection
}

// NewFirst returns a checker for the first requests to a model. before holds the model's baseline distributions. If
// the inputs look wrongly scaled (see [Strange]), the checker calls say once with a warning.
func NewFirst(before []Distribution, say func(why string)) *First {
	return &First{before: before, say: say}
}

// See records the inputs of a request. Once f has collected enough values, it compares their scale with that of the
// training data, and ignores all later requests.
func (f *First) See(in []serving.Tensor) {
	if f.enough.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.enough.Load() {
		return
	}
	for _, t := range in {
		if t.Rows() > 0 {
			f.given.add([]serving.Tensor{t.Part(0, min(t.Rows(), minValues))})
		}
	}
	for _, numbers := range f.given.values {
		if len(numbers) < minValues {
			return
		}
	}
	given := f.given.describe()
	f.enough.Store(true)
	f.given = collection{}
	if why := strange(f.before, given); why != "" {
		f.say(why)
	}
}
