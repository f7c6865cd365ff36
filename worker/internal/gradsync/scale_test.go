package gradsync

import (
	"math"
	"testing"

	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func TestScaling(t *testing.T) {
	s := Scale{Exponent: maxExponent - 1, Steps: growthInterval - 1}
	if s = s.Next(); s != (Scale{Exponent: maxExponent}) {
		t.Errorf("after %d steps it is %v", growthInterval, s)
	}
	for range 2 * growthInterval {
		s = s.Next()
	}
	if s.Exponent != maxExponent {
		t.Errorf("it has grown to %d", s.Exponent)
	}
	s.Steps = 7
	m := checkpoint.Meta{Extra: map[string]string{}}
	s.Store(m)
	if got, err := StoredScale(m); got != s || err != nil {
		t.Errorf("%v was read back as %v, %v", s, got, err)
	}
	for _, bad := range []string{"", "x", "25 0", "-25 0", "1 -1", "1 2000"} {
		m.Extra[scaleKey] = bad
		if got, err := StoredScale(m); err == nil {
			t.Errorf("%q was parsed as %v", bad, got)
		}
	}
	for lowered := range maxExponent - minExponent {
		if !s.lower() || s.Steps != 0 || s.factor() != float32(math.Ldexp(1, maxExponent-1-lowered)) {
			t.Fatalf("lowered %d times it is %v", lowered+1, s)
		}
	}
	if s.lower() {
		t.Errorf("it was lowered to %v", s)
	}
}
