package collective_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// held counts the process's resources that could leak.
type held struct {
	goroutines, descriptors, mappings int
	heap, resident                    int64 // bytes
}

func holds(t *testing.T) held {
	t.Helper()
	runtime.GC()
	runtime.GC() // collect what the finalizers released
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	fds, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skipf("no /proc on this system: %v", err)
	}
	maps, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	h := held{goroutines: runtime.NumGoroutine(), descriptors: len(fds), heap: int64(m.HeapAlloc)}
	h.mappings = strings.Count(string(maps), "memfd:")
	for line := range strings.Lines(string(status)) {
		if f := strings.Fields(line); f[0] == "RssShmem:" {
			for _, digit := range f[1] {
				h.resident = h.resident*10 + int64(digit-'0')
			}
			h.resident <<= 10
		}
	}
	return h
}

var busy = flag.Int("busy", 25, "do 1,000 all-reduces in every so many'th generation; in all of them (1) they take some minutes")

// Resource usage does not grow over 100 generations, some with 1,000 all-reduces and some with few.
func TestNothingLeaks(t *testing.T) {
	testsize.Long(t)
	for name, s := range map[string]struct {
		setup collectivetest.Setup
		hosts []int
	}{
		"tcp":     {loopback(), []int{0, 0}},
		"shm":     {memory(), []int{0, 0}},
		"shm+tcp": {memory(), []int{0, 0, 1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			ranks := len(s.hosts)
			generations, most, few := 100, 1000, 2
			if testsize.Small() {
				generations, most = generations/4, most/10
			}
			var fabrics []transport.Fabric
			var peers []transport.Peer
			for r := range ranks {
				f, err := s.setup.Fabric(r)
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				fabrics = append(fabrics, f)
				peers = append(peers, transport.Peer{Rank: r, ID: string(rune('a' + r)), Host: fmt.Sprint("h", s.hosts[r]), Addr: f.Addr()})
			}
			generation := func(gen int) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				reduces := few
				if gen%*busy == 1%*busy {
					reduces = most
				}
				var all sync.WaitGroup
				for r := range ranks {
					all.Go(func() {
						if err := live(ctx, fabrics[r], uint64(gen), r, peers, topology.World{Hosts: s.hosts}, reduces); err != nil {
							t.Errorf("generation %d: rank %d: %v", gen, r, err)
						}
					})
				}
				all.Wait()
			}
			const warm = 3
			for gen := range warm {
				generation(gen + 1)
			}
			before := holds(t)
			for gen := warm; gen < generations && !t.Failed(); gen++ {
				generation(gen + 1)
			}
			after := holds(t)
			if after.goroutines > before.goroutines || after.descriptors > before.descriptors || after.mappings > before.mappings {
				t.Errorf("after %d generations: %+v, before: %+v", generations-warm, after, before)
			}
			const slack = 1 << 20
			if after.heap > before.heap+slack || after.resident > before.resident+slack {
				t.Errorf("memory after %d generations: %+v, before: %+v", generations-warm, after, before)
			}
		})
	}
}

// live runs one generation on one rank.
func live(ctx context.Context, f transport.Fabric, gen uint64, rank int, peers []transport.Peer, w topology.World, reduces int) error {
	mesh, err := f.Mesh(ctx, gen, rank, peers)
	if err != nil {
		return err
	}
	c := collective.New(mesh, w, rank, collective.Options{})
	var buffers []kernels.Vector
	for i := range 15 {
		p, err := c.Alloc(4 << i)
		if err != nil {
			return err
		}
		buffers = append(buffers, kernels.Vector{Type: kernels.Float32, Bytes: p})
	}
	for i := range reduces {
		if err := c.Lane(i%c.Lanes()).AllReduce(buffers[i%len(buffers)], kernels.Sum); err != nil {
			return err
		}
	}
	for _, v := range buffers {
		if err := c.Free(v.Bytes); err != nil {
			return err
		}
	}
	// No rank may close until all have finished.
	if err := c.Barrier(); err != nil {
		return err
	}
	if err := c.Close(); err != nil {
		return err
	}
	return mesh.Close(nil)
}
