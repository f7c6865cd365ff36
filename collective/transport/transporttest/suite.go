// Package transporttest is the conformance test suite for implementations of package transport. Start with [Run].
package transporttest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
)

// A Make function returns n fabrics that can reach each other. Each must implement [Killer]. The suite closes them.
type Make func(t *testing.T, n int) []transport.Fabric

// A Killer is a fabric that can simulate a crash of its process.
type Killer interface{ Kill() }

// setup describes how a test creates its fabrics and places its ranks.
type setup struct {
	open Make
	host func(rank int) string
}

type testCase struct {
	name string
	test func(*testing.T, setup)
}

// Run runs the suite with one rank per host.
func Run(t *testing.T, open Make) {
	apart(open).run(t, append(cases, frugal))
}

// RunAcross is like Run for a network that the test provides. It skips the allocation test, which would count that
// network's allocations too.
func RunAcross(t *testing.T, open Make) { apart(open).run(t, cases) }

// RunNear runs the suite with all ranks on one host.
func RunNear(t *testing.T, open Make) { near(open).run(t, append(cases, frugal)) }

func apart(open Make) setup {
	return setup{open, func(rank int) string { return fmt.Sprint("h", rank) }}
}

func near(open Make) setup { return setup{open, func(int) string { return "h" }} }

// pairs places two ranks on each host.
func pairs(open Make) setup {
	return setup{open, func(rank int) string { return fmt.Sprint("pair", rank/2) }}
}

func (s setup) run(t *testing.T, cases []testCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) { c.test(t, s) })
	}
}

var cases = []testCase{
	{"frames arrive whole and in order", testFrames},
	{"small frames need no receiver", testEager},
	{"large frames cross each other", testDuplex},
	{"lanes are independent", testLanes},
	{"wrong lanes are refused", testWrongLane},
	{"tags differ", testTagMismatch},
	{"lengths differ", testLengthMismatch},
	{"an abort carries its cause", testAbort},
	{"an abort is passed on unchanged", testAbortPassedOn},
	{"the end of the context closes", testContext},
	{"a lost rank is named", testLost},
	{"a rank that has left is named", testLeft},
	{"what was sent before leaving arrives", testSentBeforeLeaving},
	{"a missing rank is named", testMissing},
	{"early ranks wait", testEarly},
	{"a stale generation is refused", testStale},
	{"a generation is joined once", testTwice},
	{"generations follow each other", testGenerations},
	{"generations leak nothing", testLeaks},
}

var frugal = testCase{"no allocations", testAllocations}

// A world holds the fabrics, addresses and meshes of all ranks in one test.
type world struct {
	t       *testing.T
	setup   setup
	fabrics []transport.Fabric
	peers   []transport.Peer
	meshes  []transport.Mesh
}

// hangTimeout bounds calls that must not hang. It is generous because the machine may be busy.
const hangTimeout = 2 * time.Minute

func newWorld(t *testing.T, s setup, n int) *world {
	t.Helper()
	w := &world{t: t, setup: s, fabrics: s.open(t, n)}
	t.Cleanup(func() {
		for rank, f := range w.fabrics {
			if err := f.Close(); err != nil {
				t.Errorf("rank %d: closing the fabric: %v", rank, err)
			}
		}
	})
	w.peers = w.peersOf(w.fabrics...)
	return w
}

func (w *world) peersOf(fabrics ...transport.Fabric) []transport.Peer {
	var peers []transport.Peer
	for rank, f := range fabrics {
		peers = append(peers, transport.Peer{Rank: rank, ID: fmt.Sprint("m", rank), Host: w.setup.host(rank), Addr: f.Addr()})
	}
	return peers
}

// joined returns a world of n ranks that have joined generation 1.
func joined(t *testing.T, s setup, n int) *world {
	t.Helper()
	w := newWorld(t, s, n)
	w.join(t.Context(), 1)
	return w
}

func (w *world) join(ctx context.Context, gen uint64) {
	w.t.Helper()
	w.meshes = make([]transport.Mesh, len(w.fabrics))
	w.each(func(rank int) error {
		limited, cancel := context.WithTimeout(ctx, hangTimeout)
		w.t.Cleanup(cancel)
		m, err := w.fabrics[rank].Mesh(limited, gen, rank, w.peers)
		w.meshes[rank] = m
		return err
	})
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// each runs f concurrently for all ranks and waits for the calls to return.
func (w *world) each(f func(rank int) error) {
	w.t.Helper()
	var ranks sync.WaitGroup
	for rank := range w.fabrics {
		ranks.Go(func() {
			if err := f(rank); err != nil {
				w.t.Errorf("rank %d of %d: %v", rank, len(w.fabrics), err)
			}
		})
	}
	wait(w.t, &ranks)
}

// close closes all meshes cleanly.
func (w *world) close() {
	w.t.Helper()
	w.each(func(rank int) error { return w.meshes[rank].Close(nil) })
}

func (w *world) conn(rank, peer, lane int) transport.Conn {
	w.t.Helper()
	c, err := w.meshes[rank].Conn(peer, lane)
	if err != nil {
		w.t.Errorf("rank %d: lane %d to rank %d: %v", rank, lane, peer, err)
		panic(err)
	}
	return c
}

func wait(t *testing.T, group *sync.WaitGroup) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(hangTimeout):
		panic("ranks hang")
	}
}
