package collective_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/faulty"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/collective/transport/shm"
	"github.com/gorun-ml/gorun/collective/transport/tcp"
	"github.com/gorun-ml/gorun/internal/testutil/late"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/topology"
)

// bad is a test case that injects a fault into rank 0's traffic.
type bad struct {
	name  string
	world place
	// put injects the fault into a rank's fabric or its network path, and arranges for made to be called when the
	// fault occurs. If put is nil, rank 0 is killed.
	put func(rank int, f transport.Fabric, made func()) (transport.Fabric, error)
	// ends is the error expected on all ranks. If it is nil, all ranks must finish with correct sums.
	ends error
	// soon is the time limit for all ranks to detect the fault, excluding scheduling delay.
	soon time.Duration
}

// place describes the ranks' hosts and transport.
type place struct {
	hosts   []int
	shares  bool
	encrypt bool
	inside  *inproc.Network // nil if the ranks use sockets
}

func (p *place) fabric(rank int) (transport.Fabric, error) {
	if p.inside != nil {
		return p.inside.Fabric(fmt.Sprint(rank)), nil
	}
	f, err := tcp.Listen(tcp.Config{Job: "test", Version: "test", Encrypt: p.encrypt})
	if err != nil || !p.shares {
		return f, err
	}
	return shm.New(f, shm.Config{Require: true})
}

var errStuck = errors.New("no progress")

const (
	onOneHost = 100 * time.Millisecond
	anywhere  = time.Second
)

// network puts rank 0 behind a faulty relay. Its own sockets are unmodified.
func network(b faulty.Bytes) func(rank int, f transport.Fabric, made func()) (transport.Fabric, error) {
	return func(rank int, f transport.Fabric, made func()) (transport.Fabric, error) {
		if rank != 0 {
			return f, nil
		}
		b.Made = made
		return faulty.Relay(f, b)
	}
}

// wrapped injects faults into rank 0's frames and ticks.
func wrapped(p faulty.Plan) func(rank int, f transport.Fabric, made func()) (transport.Fabric, error) {
	return func(rank int, f transport.Fabric, made func()) (transport.Fabric, error) {
		if rank != 0 {
			return faulty.Wrap(f, faulty.Plan{Window: p.Window}), nil
		}
		p.Made = made
		return faulty.Wrap(f, p), nil
	}
}

func badWorlds() (all []bad) {
	for name, w := range map[string]place{
		"tcp":           {hosts: []int{0, 1, 2, 3}},
		"encrypted tcp": {hosts: []int{0, 1, 2}, encrypt: true},
		"shm+tcp":       {hosts: []int{0, 0, 1, 1}, shares: true},
	} {
		const far = 400_000 // in the middle of a long message
		all = append(
			all,
			bad{name + "/reset", w, network(faulty.Bytes{ResetAt: far}), transport.ErrLost, anywhere},
			bad{name + "/corrupt frame", w, network(faulty.Bytes{FlipAt: far}), transport.ErrCorrupt, anywhere},
			bad{name + "/stall", w, network(faulty.Bytes{StallAt: far}), errStuck, anywhere},
			bad{name + "/partial writes", w, network(faulty.Bytes{Pieces: 3000}), nil, 0},
			bad{name + "/slow peer", w, network(faulty.Bytes{Delay: time.Millisecond}), nil, 0},
			bad{name + "/death", w, nil, transport.ErrLost, anywhere},
		)
	}
	for name, w := range map[string]place{
		"shm":    {hosts: []int{0, 0, 0}, shares: true},
		"inproc": {hosts: []int{0, 0, 0}, inside: inproc.NewNetwork()},
	} {
		for by, window := range map[string]bool{" by memory": true, " by frames": false} {
			all = append(
				all,
				bad{name + by + "/reset", w, wrapped(faulty.Plan{Window: window, ResetAfter: 30}), transport.ErrLost, onOneHost},
				bad{name + by + "/stall", w, wrapped(faulty.Plan{Window: window, StallAfter: 30}), errStuck, onOneHost},
				bad{name + by + "/slow peer", w, wrapped(faulty.Plan{Window: window, Delay: time.Millisecond}), nil, 0},
			)
		}
		all = append(all, bad{name + "/death", w, nil, transport.ErrLost, onOneHost})
	}
	return all
}

// Under every fault, no sum is wrong, no rank hangs, and all ranks promptly report the cause.
func TestFaults(t *testing.T) {
	testsize.Long(t)
	for _, b := range badWorlds() {
		t.Run(b.name, func(t *testing.T) { b.test(t) })
	}
}

func (b bad) test(t *testing.T) {
	ctx, cancel := context.WithTimeoutCause(t.Context(), time.Minute, errors.New("the ranks hang"))
	defer cancel()
	watched, stop := context.WithCancelCause(ctx) // for the rank that detects a stall
	defer stop(nil)
	var at atomic.Pointer[time.Time] // time of the first fault
	made := func() {
		if now := time.Now(); at.CompareAndSwap(nil, &now) && b.ends == errStuck {
			stop(errStuck)
		}
	}

	n := len(b.world.hosts)
	var fabrics []transport.Fabric
	var peers []transport.Peer
	for rank := range n {
		f, err := b.world.fabric(rank)
		if err == nil && b.put != nil {
			f, err = b.put(rank, f, made)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		fabrics = append(fabrics, f)
		peers = append(peers, transport.Peer{Rank: rank, Host: fmt.Sprint("h", b.world.hosts[rank]), Addr: f.Addr()})
	}

	lateness := late.Watch()
	errs, ended := make([]error, n), make([]time.Time, n)
	var ranks sync.WaitGroup
	for rank := range n {
		ranks.Go(func() {
			ctx := ctx
			if rank == n-1 {
				ctx = watched
			}
			m, err := fabrics[rank].Mesh(ctx, 1, rank, peers)
			if err != nil {
				errs[rank] = err
				return
			}
			defer m.Close(nil)
			c := collective.New(m, topology.World{Hosts: b.world.hosts}, rank, collective.Options{})
			defer c.Close()
			for i := range 40 {
				if b.put == nil && rank == 0 && i == 20 {
					made()
					fabrics[0].(interface{ Kill() }).Kill()
				}
				if errs[rank] = reduce(c.Lane(i/2%2), n, rank, []int{1, 100_000, 700, 3000, 30_000}[i%5], i); errs[rank] != nil {
					ended[rank] = time.Now()
					return
				}
			}
			errs[rank] = c.Barrier()
		})
	}
	ranks.Wait()
	by := lateness()
	if b.ends != nil && at.Load() == nil {
		t.Fatalf("nothing went wrong, and the ranks end with %v", errs)
	}
	for rank, err := range errs {
		if b.ends == nil {
			if err != nil {
				t.Errorf("rank %d: %v", rank, err)
			}
			continue
		}
		if _, ok := errors.AsType[*collective.Error](err); !ok || !errors.Is(err, b.ends) && !strings.Contains(err.Error(), b.ends.Error()) {
			t.Errorf("rank %d ends with %v, want %v", rank, err, b.ends)
		}
		if took := ended[rank].Sub(*at.Load()); took > late.Bound(b.soon)+by {
			t.Errorf("rank %d knew after %v, want %v at most on a machine that is late by %v", rank, took, b.soon, by)
		}
		if b.ends != errStuck && rank != 0 && !strings.Contains(err.Error(), "rank 0 ") {
			t.Errorf("rank %d: %v does not name rank 0", rank, err)
		}
	}
}
