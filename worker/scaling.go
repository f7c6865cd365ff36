package worker

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// scaling is the power of two by which float16 gradients are multiplied to avoid underflow (Micikevicius et al.
// 2018, section 3.2). It is part of the state and changes only when a step is applied, so it is the same on all
// ranks.
type scaling struct {
	exponent int
	held     int // consecutive steps without overflow
}

// Bounds on the exponent, and its growth interval in steps, as in PyTorch's GradScaler.
const (
	firstExponent = 16
	mostExponent  = 24
	leastExponent = -24
	holdsFor      = 2000
)

// factor returns the scale factor.
func (s scaling) factor() float32 { return float32(math.Ldexp(1, s.exponent)) }

// lower halves the factor after an overflow. It reports false if the factor is already at its minimum.
func (s *scaling) lower() bool {
	if s.exponent == leastExponent {
		return false
	}
	*s = scaling{exponent: s.exponent - 1}
	return true
}

// applied returns the scaling after a step without overflow.
func (s scaling) applied() scaling {
	s.held++
	if s.held == holdsFor {
		s = scaling{exponent: min(s.exponent+1, mostExponent)}
	}
	return s
}

// scalingKey is the checkpoint key for the scaling.
const scalingKey = "gradient_scaling"

func (s scaling) store(m checkpoint.Meta) {
	m.Extra[scalingKey] = fmt.Sprintf("%d %d", s.exponent, s.held)
}

// scalingOf returns a checkpoint's scaling, or the initial scaling if it has none.
func scalingOf(m checkpoint.Meta) (s scaling, err error) {
	text, ok := m.Extra[scalingKey]
	if !ok {
		return scaling{exponent: firstExponent}, nil
	}
	if _, err = fmt.Sscan(text, &s.exponent, &s.held); err == nil &&
		(s.exponent < leastExponent || s.exponent > mostExponent || s.held < 0 || s.held >= holdsFor) {
		err = fmt.Errorf("%q is out of range", text)
	}
	return s, err
}

// checkWire rejects unsupported wire types.
func checkWire(t kernels.Type) error {
	switch t {
	case 0, kernels.Float32, kernels.Float16, kernels.BFloat16, kernels.Block8:
		return nil
	}
	return BadInput(fmt.Errorf("worker.State: Wire is %v: want kernels.Float32, Float16, BFloat16 or Block8", t))
}
