package model

import (
	"errors"
	"testing"
)

func TestBackwardIsGivenUp(t *testing.T) {
	m := normed(t)
	must(t, m.Compile(2))
	gradients, useless := 0, errors.New("a rank has died")
	m.EndBy(func() error {
		if gradients > 0 {
			return useless
		}
		return nil
	})
	count := func(int, []float32) { gradients++ }
	if _, err := m.Backward(count); !errors.Is(err, useless) || gradients >= len(m.Params()) {
		t.Errorf("%v after %d gradients, want it to end after the first layer's", err, gradients)
	}
	gradients = 0
	m.EndBy(nil)
	if _, err := m.Backward(count); err != nil || gradients != len(m.Params()) {
		t.Errorf("the next: %v, %d gradients", err, gradients)
	}
}
