package gradsync

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A Scale is the power of two by which float16 gradients are multiplied to avoid underflow (Micikevicius et al.
// 2018, section 3.2). It is part of the state and changes only when a step is applied, so it is the same on all
// ranks.
type Scale struct {
	Exponent int // the factor is 2^Exponent
	Steps    int // consecutive steps without overflow
}

// The initial, largest and smallest exponent of the gradient scale, and the number of steps without overflow after
// which the scale doubles, as in PyTorch's GradScaler.
const (
	initialExponent = 16
	maxExponent     = 24
	minExponent     = -24
	growthInterval  = 2000
)

// InitialScale returns the scale with which float16 training starts.
func InitialScale() Scale { return Scale{Exponent: initialExponent} }

// factor returns the power of two by which float16 gradients are multiplied.
func (s Scale) factor() float32 { return float32(math.Ldexp(1, s.Exponent)) }

// lower halves the gradient scale after a float16 overflow. It reports false if the scale is already at its
// minimum.
func (s *Scale) lower() bool {
	if s.Exponent == minExponent {
		return false
	}
	*s = Scale{Exponent: s.Exponent - 1}
	return true
}

// Halved returns the scale after n overflows.
func (s Scale) Halved(n int) Scale {
	for range n {
		s.lower()
	}
	return s
}

// Next returns the gradient scale after a step without overflow. The scale doubles after growthInterval such steps in
// a row.
func (s Scale) Next() Scale {
	s.Steps++
	if s.Steps == growthInterval {
		s = Scale{Exponent: min(s.Exponent+1, maxExponent)}
	}
	return s
}

// scaleKey is the key in a checkpoint's metadata for the float16 gradient scale.
const scaleKey = "gradient_scaling"

// Store writes the scale to a checkpoint's metadata.
func (s Scale) Store(m checkpoint.Meta) {
	m.Extra[scaleKey] = fmt.Sprintf("%d %d", s.Exponent, s.Steps)
}

// StoredScale returns the float16 gradient scale stored in a checkpoint, or the initial scale if it has none.
func StoredScale(m checkpoint.Meta) (s Scale, err error) {
	text, ok := m.Extra[scaleKey]
	if !ok {
		return InitialScale(), nil
	}
	if _, err = fmt.Sscan(text, &s.Exponent, &s.Steps); err == nil &&
		(s.Exponent < minExponent || s.Exponent > maxExponent || s.Steps < 0 || s.Steps >= growthInterval) {
		err = fmt.Errorf("%q is out of range", text)
	}
	return s, err
}
