package worker

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// gorun plan runs a program without its model until the program calls Steps.
func TestAProgramThatIsPlannedEvaluatesAndSavesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "model.safetensors")
	for want, planned := range map[string]*planning{"saves the model before it trains": {}, "Evaluate needs a State with a Model": nil} {
		errs, _ := RunCluster(t, 1, control.Checkpointing{}, func(r *Rank) error {
			return r.Run(&State{}, func(_ context.Context, s *Session) error {
				s.p.planning = planned
				if _, err := s.Evaluate(4, nil, nil); err != nil {
					return err
				}
				return s.Save(path)
			})
		}, nil)
		if _, err := os.Stat(path); err == nil || errs[0] == nil || !strings.Contains(errs[0].Error(), want) {
			t.Errorf("%v, and a file: %v; want %q and none", errs[0], err == nil, want)
		}
	}
}
