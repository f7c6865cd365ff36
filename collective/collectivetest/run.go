// Package collectivetest runs the ranks of a communicator as goroutines within a single test.
package collectivetest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/topology"
)

// Limit is the timeout for all ranks to finish. With a *testing.T and no custom Fabric, the ranks run on a fake
// clock that advances only while all of them are blocked, so computation does not count against Limit.
const Limit = time.Minute

// Run calls f on n goroutines, one per rank, and returns when all calls have returned. The ranks' communicators are
// connected by the inproc transport.
//
// A test failure is prefixed with its rank ("rank 3 of 8: …") and closes the mesh, which unblocks the other ranks.
// A deadlock or a leaked goroutine also fails the test.
//
// If t is a *testing.T, the ranks run in a synctest bubble.
func Run(t testing.TB, n int, f func(t testing.TB, rank int, c *collective.Comm)) {
	t.Helper()
	Setup{}.Run(t, n, f)
}

// Setup configures the ranks of a test. The zero value means one host, default options and the inproc transport.
type Setup struct {
	World   func(n int) topology.World
	Options collective.Options
	// Fabric returns the transport endpoint for a rank. Run closes it. If Fabric is nil, the inproc transport is
	// used.
	Fabric func(rank int) (transport.Fabric, error)
}

// Run is like the package-level [Run], but uses the configuration in s.
func (s Setup) Run(t testing.TB, n int, f func(t testing.TB, rank int, c *collective.Comm)) {
	t.Helper()
	if s.World == nil {
		s.World = func(n int) topology.World { return topology.Uniform(n, 1) }
	}
	test, ok := t.(*testing.T)
	if !ok || s.Fabric != nil {
		s.run(t, n, f)
		return
	}
	synctest.Test(test, func(t *testing.T) { s.run(t, n, f) })
}

func (s Setup) run(t testing.TB, n int, f func(t testing.TB, rank int, c *collective.Comm)) {
	t.Helper()
	if s.Fabric == nil {
		net := inproc.NewNetwork()
		s.Fabric = func(rank int) (transport.Fabric, error) { return net.Fabric(fmt.Sprintf("rank %d", rank)), nil }
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), Limit,
		fmt.Errorf("collectivetest: the ranks did not finish within %v", Limit))
	defer cancel()

	world := s.World(n)
	var fabrics []transport.Fabric
	var peers []transport.Peer
	for r := range n {
		fabric, err := s.Fabric(r)
		if err != nil {
			t.Fatalf("rank %d of %d: fabric: %v", r, n, err)
		}
		defer fabric.Close()
		fabrics = append(fabrics, fabric)
		peers = append(peers, transport.Peer{Rank: r, ID: fmt.Sprintf("m%d", r), Host: fmt.Sprintf("h%d", world.Hosts[r]), Addr: fabric.Addr()})
	}
	var all, joined, through sync.WaitGroup
	joined.Add(n)
	through.Add(n)
	for r := range n {
		all.Go(func() {
			one := &rankTB{TB: t, rank: r, size: n}
			mesh, err := fabrics[r].Mesh(ctx, 1, r, peers)
			joined.Done()
			joined.Wait() // an early failure would break the ranks that are still joining
			if err != nil {
				through.Done()
				one.Errorf("mesh: %v", err)
				return
			}
			comm := collective.New(mesh, world, r, s.Options)
			defer func() {
				if one.failed.Load() {
					mesh.Close(errors.New("its test failed"))
				}
				through.Done()
				through.Wait() // closing the mesh early would fail the other ranks
				if err := comm.Close(); err != nil {
					one.Errorf("close: %v", err)
				}
				mesh.Close(nil)
			}()
			f(one, r, comm)
		})
	}
	all.Wait()
}
