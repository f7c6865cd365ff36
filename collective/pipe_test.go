package collective_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/collective/transport/inproc"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// Every kind of pipeline schedule runs to completion over pipes and delivers the right messages.
func TestPipesCarrySchedules(t *testing.T) {
	for name, setup := range map[string]collectivetest.Setup{"inproc": {}, "tcp": loopback(), "encrypted": encrypted(), "shm": memory(), "two hosts": twoHosts()} {
		for _, n := range []int{2, 3} {
			t.Run(fmt.Sprint(name, " ", n), func(t *testing.T) {
				setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
					for kind := range topology.ZeroBubble + 1 {
						s, err := topology.Pipeline(kind, n, 0, 4)
						if err == nil {
							err = carry(c, s)
						}
						if err != nil {
							t.Fatalf("%v: %v", s, err)
						}
					}
				})
			})
		}
	}
}

func carry(c *collective.Comm, s topology.Schedule) error {
	next, before := (c.Rank()+1)%s.Stages, (c.Rank()+s.Stages-1)%s.Stages
	activations, err := c.Pipe("activations", next, before, s.Buffers)
	if err != nil {
		return err
	}
	defer activations.Close()
	gradients, err := c.Pipe("gradients", before, next, s.Buffers)
	if err != nil {
		return err
	}
	defer gradients.Close()
	room := make([]float32, 150_001)
	for _, a := range s.Actions[c.Rank()] {
		x, run := room[:[]int{7, len(room), 0, 3000}[a.Micro]], s.Run(c.Rank(), a.Chunk)
		pipe, way := activations, 1
		if a.Verb == topology.SendGradient || a.Verb == topology.ReceiveGradient {
			pipe, way = gradients, -1
		}
		switch a.Verb {
		case topology.SendActivation, topology.SendGradient:
			for i := range x {
				x[i] = float32(i + run + way)
			}
			err = pipe.Send(kernels.Of(x))
			clear(x)
		case topology.ReceiveActivation, topology.ReceiveGradient:
			err = pipe.Receive(kernels.Of(x))
			for i := 0; i < len(x) && err == nil; i++ {
				if x[i] != float32(i+run) {
					err = fmt.Errorf("x[%d] = %v, want %d", i, x[i], i+run)
				}
			}
		}
		if err != nil {
			return fmt.Errorf("%v: %w", a, err)
		}
	}
	if err := errors.Join(activations.Flush(), gradients.Flush()); err != nil {
		return err
	}
	for _, operation := range []string{"send", "receive"} {
		if !slices.ContainsFunc(c.Flight(), func(f collective.Flown) bool { return f.Operation == operation && f.Bytes == 28 && !f.Ended.IsZero() }) {
			return fmt.Errorf("no %s of 28 bytes in the flight record %v", operation, c.Flight())
		}
	}
	return nil
}

func TestPipesRefuseAnotherLength(t *testing.T) {
	collectivetest.Run(t, 2, func(t testing.TB, rank int, c *collective.Comm) {
		if _, err := c.Pipe("x", rank, topology.None, 1); err == nil {
			t.Error("a pipe leads to its own rank")
		}
		p, err := c.Pipe("x", 1-rank, 1-rank, 1)
		if err == nil {
			defer p.Close()
			err = errors.Join(p.Send(floats(3+rank)), p.Receive(floats(3+rank)))
		}
		if !errors.Is(err, transport.ErrMismatch) || !strings.Contains(err.Error(), "transfer of 4 float32") {
			t.Errorf("got %v, want a mismatch that names the lengths", err)
		}
	})
}

// Rank 1 dies while rank 0 is blocked sending to it and rank 2 is blocked receiving from it.
func TestPipesEndWithTheirPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := inproc.NewNetwork()
		var peers []transport.Peer
		var fabrics []*inproc.Fabric
		for r := range 3 {
			fabrics = append(fabrics, net.Fabric(fmt.Sprint(r)))
			peers = append(peers, transport.Peer{Rank: r, Host: fmt.Sprintf("h%d", r), Addr: fmt.Sprint(r)})
		}
		var all sync.WaitGroup
		for r := range 3 {
			all.Go(func() {
				defer fabrics[r].Close()
				mesh, err := fabrics[r].Mesh(t.Context(), 1, r, peers)
				if err != nil {
					t.Error(err)
					return
				}
				defer mesh.Close(nil)
				c := collective.New(mesh, topology.Uniform(3, 3), r, collective.Options{})
				defer c.Close()
				p, err := c.Pipe("activations", (r+1)%3, (r+2)%3, 2)
				if err != nil {
					t.Error(err)
					return
				}
				defer p.Close()
				switch r {
				case 0:
					for err == nil {
						err = p.Send(floats(1 << 16))
					}
				case 1:
					synctest.Wait()
					fabrics[r].Kill()
					return
				case 2:
					err = p.Receive(floats(8))
				}
				if !errors.Is(err, transport.ErrLost) || !strings.Contains(err.Error(), "rank 1 (activations, ") {
					t.Errorf("rank %d: got %v, want the loss of rank 1", r, err)
				}
			})
		}
		all.Wait()
	})
}
