package worker

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
)

// paced is a fabric that delays its frames.
type paced struct {
	transport.Fabric
	takes func(from, to, bytes int) time.Duration
}

type pacedMesh struct {
	transport.Mesh
	fabric paced
	self   int
}

type pacedConn struct {
	transport.Conn
	mesh pacedMesh
	peer int
}

func (f paced) Mesh(ctx context.Context, gen uint64, self int, peers []transport.Peer) (transport.Mesh, error) {
	m, err := f.Fabric.Mesh(ctx, gen, self, peers)
	return pacedMesh{m, f, self}, err
}

func (m pacedMesh) Conn(peer, lane int) (transport.Conn, error) {
	c, err := m.Mesh.Conn(peer, lane)
	if lane == transport.QuietLane { // see calm
		return c, err
	}
	return &pacedConn{c, m, peer}, err
}

func (c *pacedConn) Send(t transport.Tag, p []byte) error {
	<-time.After(c.mesh.fabric.takes(c.mesh.self, c.peer, len(p))) // in simulated time
	return c.Conn.Send(t, p)
}

// A host's links slow down during training, and later recover. The job must report each change and select its
// algorithms again.
func TestLinksChangeWhileAJobTrains(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		takes := func(from, to, bytes int) time.Duration {
			if slow.Load() && (from == 2 || to == 2) {
				bytes *= 1000
			}
			return 10*time.Microsecond + time.Duration(bytes)
		}
		p := Sampler{Samples: 60, Batch: 6, Epochs: 9, Seed: 1}
		data := newWaves(p.Samples, 5)
		var planned []float64
		bodies := 0
		errs, c := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
			r.P.cache, r.P.self.Host, r.P.fabric = dir, string(rune('a'+r.Slot)), paced{r.P.fabric, takes}
			st := &State{Model: newRegression(5, 1024, 1), Optimizer: &heavyBall{}, Rate: Constant(1e-5)}
			return r.Run(st, func(_ context.Context, s *Session) error {
				if s.Rank() == 0 {
					planned = append(planned, s.Links().Pairs[[2]int{0, 2}].GBps)
				}
				for step := range s.Steps(p) {
					if _, err := s.Train(step, data.row); err != nil {
						return err
					}
					<-time.After(100 * time.Millisecond)
					if s.Rank() == 0 {
						bodies++
						slow.Store(step.Number/30 == 1)
					}
				}
				return s.Err()
			})
		}, nil)
		if len(errs) > 0 {
			t.Fatal(errors.Join(errs...))
		}
		want := `^warning: the link between [ab] and c is \d+ x slower than that between a and b \(1.0 MB/s instead of 9\d\d MB/s\).*\nthe link between [ab] and c is fast again \(9\d\d MB/s\)$`
		if said := strings.Join(c.said, "\n"); !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("said:\n%s\nwant %s", said, want)
		}
		if len(planned) != 3 || planned[0] < 0.5 || planned[1] > 0.01 || planned[2] < 0.5 || bodies != 90 {
			t.Errorf("%d steps, planned for %v GB/s; want 90, for about 1, 0.001 and 1", bodies, planned)
		}
	})
}

// A host that is busy during a link measurement delays a few large messages. No link must be reported as slow
// because of that.
func TestAMomentOfLoadMakesNoLinkSlow(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		var until atomic.Int64 // end time of the load, which starts with the first bandwidth measurement
		takes := func(from, to, bytes int) time.Duration {
			if bytes == 256<<10 && until.Load() == -1 {
				until.CompareAndSwap(-1, time.Now().Add(1500*time.Millisecond).UnixNano())
			}
			if bytes == 256<<10 && (from == 2 || to == 2) && time.Now().UnixNano() < until.Load() {
				return 40 * time.Millisecond
			}
			return 10*time.Microsecond + time.Duration(bytes)
		}
		errs, c := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
			r.P.cache, r.P.self.Host, r.P.fabric = dir, string(rune('a'+r.Slot)), paced{r.P.fabric, takes}
			st := &State{Model: newRegression(5, 8, 1), Optimizer: &heavyBall{}, Rate: Constant(1e-5)}
			return r.Run(st, func(_ context.Context, s *Session) error {
				until.CompareAndSwap(0, -1)
				return s.net.checkLinks()
			})
		}, nil)
		if len(errs) > 0 || len(c.said) > 0 || until.Load() <= 0 {
			t.Errorf("errors %v, said %q, load until %d; want only a load", errs, c.said, until.Load())
		}
	})
}

func TestLinksAreMeasuredAgainWithoutAModel(t *testing.T) {
	for name, c := range map[string]struct {
		foreign, snapshot, fixed bool
		generations              uint64
	}{
		"Sum":         {generations: 2},
		"EndStep":     {foreign: true, snapshot: true, generations: 2},
		"no snapshot": {foreign: true, generations: 1},
		"fixed ranks": {foreign: true, snapshot: true, fixed: true, generations: 1},
	} {
		dir := t.TempDir()
		synctest.Test(t, func(t *testing.T) {
			var slow atomic.Bool
			takes := func(from, to, bytes int) time.Duration {
				if slow.Load() && (from == 2 || to == 2) {
					bytes *= 1000
				}
				return 10*time.Microsecond + time.Duration(bytes)
			}
			errs, _ := RunCluster(t, 3, control.Checkpointing{}, func(r *Rank) error {
				r.P.cache, r.P.self.Host, r.P.fabric = dir, string(rune('a'+r.Slot)), paced{r.P.fabric, takes}
				r.P.fixed = c.fixed && r.Slot == 1
				st, own, x := &State{}, &privateState{owners: []int{-1}}, kernels.Of(make([]float32, 1<<15))
				if c.foreign {
					st.Foreign = own
				}
				return r.Run(st, func(_ context.Context, s *Session) (err error) {
					for err == nil && s.StepsDone() < 40 {
						own.step++
						if c.foreign {
							err = s.EndStep(Outcome{Snapshot: c.snapshot}, func() error { return s.Comm().AllReduce(x, kernels.Sum) })
						} else {
							err = s.Sum([]kernels.Vector{x}, func() Progress { return Progress{} })
						}
						slow.Store(true)
					}
					if err == nil && (s.Generation() != c.generations || own.step != 40) {
						t.Errorf("%s: %d steps in %d generations, want 40 in %d", name, own.step, s.Generation(), c.generations)
					}
					return err
				})
			}, nil)
			if len(errs) > 0 {
				t.Errorf("%s: %v", name, errs)
			}
		})
	}
}
