package worker

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// scaling is the power of two that gradients are multiplied by while they are float16, so that
// small ones don't become zero (Micikevicius et al. 2018, section 3.2). It is part of the
// state, and changes where a step is applied, so that all ranks have the same.
type scaling struct {
	exponent int
	held     int // steps in a row that it was small enough for
}

// Bounds on the exponent, and in how many steps it grows by one, as torch's GradScaler.
const (
	firstExponent = 16
	mostExponent  = 24
	leastExponent = -24
	holdsFor      = 2000
)

// factor is what it multiplies by.
func (s scaling) factor() float32 { return float32(math.Ldexp(1, s.exponent)) }

// lower is for a sum that was too large. It is false where there is nothing lower.
func (s *scaling) lower() bool {
	if s.exponent == leastExponent {
		return false
	}
	*s = scaling{exponent: s.exponent - 1}
	return true
}

// applied is the scaling after a step that it has done for.
func (s scaling) applied() scaling {
	s.held++
	if s.held == holdsFor {
		s = scaling{exponent: min(s.exponent+1, mostExponent)}
	}
	return s
}

// scalingKey is where a checkpoint has it.
const scalingKey = "gradient_scaling"

func (s scaling) store(m checkpoint.Meta) {
	m.Extra[scalingKey] = fmt.Sprintf("%d %d", s.exponent, s.held)
}

// scalingOf is a checkpoint's, or the one to begin with where that was trained otherwise.
func scalingOf(m checkpoint.Meta) (s scaling, err error) {
	text, ok := m.Extra[scalingKey]
	if !ok {
		return scaling{exponent: firstExponent}, nil
	}
	if _, err = fmt.Sscan(text, &s.exponent, &s.held); err == nil && (s.exponent < leastExponent || s.exponent > mostExponent || s.held < 0 || s.held >= holdsFor) {
		err = fmt.Errorf("%q is out of range", text)
	}
	return s, err
}

// checkWire refuses types that gradients are not sent in.
func checkWire(t kernels.Type) error {
	switch t {
	case 0, kernels.Float32, kernels.Float16, kernels.BFloat16, kernels.Block8:
		return nil
	}
	return BadInput(fmt.Errorf("worker.State: Wire is %v: want kernels.Float32, Float16, BFloat16 or Block8", t))
}
