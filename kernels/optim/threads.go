package optim

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// operands holds the arguments of an optimizer update that is divided among threads: its coefficients u, the
// parameters p, the gradient g and the optimizer state m and v.
type operands[U any] struct {
	u          U
	p, g, m, v []float32
}

// traffic estimates the time of an update that reads and writes the given number of bytes.
func traffic(bytes int) time.Duration { return parallel.Elements(bytes / 12) }

func sgdRange(o operands[SGD], _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		active.sgd(o.u, o.p[lo:hi], o.g[lo:hi])
	}
}

func momentumRange(o operands[Momentum], _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		active.momentum(o.u, o.p[lo:hi], o.g[lo:hi], o.m[lo:hi])
	}
}

func adamRange(o operands[Adam], _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		active.adam(o.u, o.p[lo:hi], o.g[lo:hi], o.m[lo:hi], o.v[lo:hi])
	}
}

func adaptiveRange(o operands[Adaptive], _ *parallel.Thread, first, end int) {
	for lo := first; lo < end; lo += maxPerCall {
		hi := min(lo+maxPerCall, end)
		active.adaptive(o.u, o.p[lo:hi], o.g[lo:hi], o.v[lo:hi])
	}
}
