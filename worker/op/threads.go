package op

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// Operators divide their work among threads by rows, channels or attention heads, and never within a sum. Results
// are therefore the same for any number of threads. Matrix multiplications, convolutions and element-wise functions
// are divided by their kernels.

// A bound pairs a Call with its operator's attributes, so that both can be passed to the body of a parallel loop as
// one argument. A closure that captured them instead would cause a heap allocation.
type bound[O any] struct {
	op O
	*Call
}

func bind[O any](o O, c *Call) bound[O] { return bound[O]{o, c} }

// passes estimates the time of n element-wise passes over the first operand.
func (c *Call) passes(n int) time.Duration { return parallel.Elements(n * len(c.In[0].Data)) }

// workspace returns the scratch memory of thread t, with the options of c.Work.
func (c *Call) workspace(t *parallel.Thread) *Workspace {
	w := parallel.Scratch(t, c.Work)
	if w != c.Work {
		w.Product.BFloat16, w.Product.FewRows = c.Work.Product.BFloat16, c.Work.Product.FewRows
	}
	return w
}
