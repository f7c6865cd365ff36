package worker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/probe"
)

// linksIn runs a job with three ranks that cache their communication costs in dir, and returns the costs that each
// session of each rank used.
func linksIn(t *testing.T, dir string, network Network, kill bool) []topology.Links {
	t.Helper()
	var mu sync.Mutex
	var all []topology.Links
	began := make(chan struct{}, 16)
	p := Sampler{Samples: 64, Batch: 16, Epochs: 20, Seed: 1}
	data := newWaves(p.Samples, 5)
	errs, _ := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
		r.P.cache = dir
		st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(0.01), Network: network}
		return r.Run(st, func(_ context.Context, s *Session) error {
			mu.Lock()
			all = append(all, s.Links())
			mu.Unlock()
			began <- struct{}{}
			for step := range s.Steps(p) {
				if _, err := s.Train(step, data.row); err != nil {
					return err
				}
			}
			return s.Err()
		})
	}, func(c *Cluster) {
		<-began
		if kill {
			c.Kill(0)
		}
	})
	if len(errs) > 0 {
		t.Fatal(errors.Join(errs...))
	}
	return all
}

func sameLinks(t *testing.T, all []topology.Links, want topology.Links) {
	t.Helper()
	for _, l := range all {
		if !reflect.DeepEqual(l, want) {
			t.Fatalf("links %+v, want %+v", l, want)
		}
	}
}

// Costs measured by one job are reused by the next job, and by all ranks and generations. Otherwise two runs with
// the same seed would differ. Network.Measure forces a new measurement.
func TestCostsAreKept(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	usual := probe.Usual(topology.Uniform(3, 1))
	first := linksIn(t, dir, Network{}, true)
	if reflect.DeepEqual(first[0], usual) {
		t.Fatal("nothing was measured")
	}
	sameLinks(t, first, first[0])
	sameLinks(t, linksIn(t, dir, Network{}, true), first[0])
	sameLinks(t, linksIn(t, dir, Network{Deterministic: true}, true), usual)
	anew := linksIn(t, dir, Network{Measure: true}, false)
	sameLinks(t, anew, anew[0])
	if reflect.DeepEqual(anew[0], first[0]) {
		t.Error("the same to the last digit, measured anew")
	}
	sameLinks(t, linksIn(t, dir, Network{}, false), anew[0])

	files, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(files) != 1 {
		t.Fatalf("files %q, %v, want one", files, err)
	}
	for path, want := range map[string]os.FileMode{files[0]: 0o600, dir: 0o700} {
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v %v, want %v", path, info.Mode(), err, want)
		}
	}
	if left, _ := filepath.Glob(filepath.Join(dir, ".*")); len(left) > 0 {
		t.Errorf("%q are left", left)
	}
}

// Encryption raises the costs, so a job that encrypts does not reuse the costs of a job that does not.
func TestCostsOfEncryptionAreItsOwn(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cache")
	plain := linksIn(t, dir, Network{}, false)
	secret := linksIn(t, dir, Network{Encrypt: true}, false)
	if reflect.DeepEqual(plain[0], secret[0]) {
		t.Error("the same to the last digit, measured apart")
	}
	sameLinks(t, linksIn(t, dir, Network{Encrypt: true}, false), secret[0])
	sameLinks(t, linksIn(t, dir, Network{}, false), plain[0])
}

// If costs cannot be cached, every job uses the same defaults.
func TestCostsThatCannotBeKept(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	usual := probe.Usual(topology.Uniform(3, 1))
	sameLinks(t, linksIn(t, filepath.Join(file, "cache"), Network{}, false), usual)
	sameLinks(t, linksIn(t, "", Network{}, false), usual)
	if anew := linksIn(t, filepath.Join(file, "cache"), Network{Measure: true}, false); reflect.DeepEqual(anew[0], usual) {
		t.Error("nothing was measured, though it was asked for")
	}
}
