package worker

import (
	"context"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

func TestShareStateRefusesAGPU(t *testing.T) {
	st := &State{Model: newRegression(2, 2, 1), ShareState: true}
	p := &process{device: control.Device{Kind: control.DeviceCUDA}}
	if err, want := p.openDevice(st), "ShareState cannot be combined with --device cuda"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %q", err, want)
	}
}

func TestRequireGPUFailsBeforeSumAppliesAStep(t *testing.T) {
	t.Setenv("GORUN_DEVICE", "")
	t.Setenv(control.RequireGPUVariable, "true")
	err := Run(t.Context(), nil, func(_ context.Context, s *Session) error {
		return s.Sum(nil, func() Progress {
			t.Error("a step was applied")
			return Progress{}
		})
	})
	if _, status := classify(err); status != control.StatusUsage {
		t.Errorf("status %d, want 64: %v", status, err)
	}
}
