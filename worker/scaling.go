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

// The initial, largest and smallest exponent of the gradient scale, and the number of steps without overflow after
// which the scale doubles, as in PyTorch's GradScaler.
const (
	firstExponent = 16
	mostExponent  = 24
	leastExponent = -24
	holdsFor      = 2000
)

// factor returns the power of two by which float16 gradients are multiplied.
func (s scaling) factor() float32 { return float32(math.Ldexp(1, s.exponent)) }

// lower halves the gradient scale after a float16 overflow. It reports false if the scale is already at its
// minimum.
func (s *scaling) lower() bool {
	if s.exponent == leastExponent {
		return false
	}
	*s = scaling{exponent: s.exponent - 1}
	return true
}

// applied returns the gradient scale after a step without overflow. The scale doubles after holdsFor such steps in
// a row.
func (s scaling) applied() scaling {
	s.held++
	if s.held == holdsFor {
		s = scaling{exponent: min(s.exponent+1, mostExponent)}
	}
	return s
}

// scalingKey is the key in a checkpoint's metadata for the float16 gradient scale.
const scalingKey = "gradient_scaling"

func (s scaling) store(m checkpoint.Meta) {
	m.Extra[scalingKey] = fmt.Sprintf("%d %d", s.exponent, s.held)
}

// scalingOf returns the float16 gradient scale stored in a checkpoint, or the initial scale if it has none.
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

// checkWire returns an error unless gradients can be all-reduced in type t, the value of State.Wire.
func checkWire(t kernels.Type) error {
	switch t {
	case 0, kernels.Float32, kernels.Float16, kernels.BFloat16, kernels.Block8:
		return nil
	}
	return BadInput(fmt.Errorf("worker.State: Wire is %v: want kernels.Float32, Float16, BFloat16 or Block8", t))
}
