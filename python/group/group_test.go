package group

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/kernels"
)

// ranks runs f on n ranks that have joined, and closes their groups.
func ranks(t *testing.T, n int, c Config, f func(rank int, g *Group)) {
	t.Helper()
	c.Bind = "127.0.0.1"
	groups, peers := make([]*Group, n), make([]Peer, n)
	for r := range n {
		var err error
		if groups[r], err = Open(c); err != nil {
			t.Fatal(err)
		}
		peers[r] = groups[r].Peer()
	}
	var all sync.WaitGroup
	for r, g := range groups {
		all.Go(func() {
			if err := g.Join(r, peers); err != nil {
				t.Errorf("rank %d: %v", r, err)
			} else {
				f(r, g)
			}
			if err := g.Close(); err != nil {
				t.Errorf("rank %d leaves: %v", r, err)
			}
		})
	}
	all.Wait()
}

func TestGroup(t *testing.T) {
	for name, c := range map[string]Config{
		"auto": {}, "tcp": {Transport: "tcp"}, "encrypted": {Transport: "tcp", Encrypt: true},
		"parameter server": {Algorithm: "parameter-server"}, "shared": {Algorithm: "shared"},
	} {
		c.Patience = time.Minute
		t.Run(name, func(t *testing.T) {
			ranks(t, 3, c, func(rank int, g *Group) {
				if n := g.Near(); n != 3 {
					t.Errorf("rank %d has %d neighbours with itself, want 3", rank, n)
				}
				if got := g.comm.Algorithm(8); c.Algorithm != "" && got != c.Algorithm {
					t.Errorf("rank %d sums by %s, want %s", rank, got, c.Algorithm)
				}
				x := []float32{float32(rank), 1}
				if err := g.Do(Call{Kind: AllReduce, Dst: kernels.Of(x), Op: kernels.Sum}); err != nil || x[0] != 3 || x[1] != 3 {
					t.Errorf("rank %d: %v and %v, want 3 and 3", rank, x, err)
				}
				got := make([]int64, 3)
				if err := g.Do(Call{Kind: AllGather, Dst: kernels.Of(got), Src: kernels.Of([]int64{int64(rank)})}); err != nil || got[0] != 0 || got[2] != 2 {
					t.Errorf("rank %d: %v and %v, want 0 1 2", rank, got, err)
				}
			})
		})
	}
}

// A rank that others wait for in vain, and one that does something else, are said to be so.
func TestOutOfStep(t *testing.T) {
	sum := Call{Kind: AllReduce, Dst: kernels.Of(make([]float32, 8)), Op: kernels.Sum}
	for name, c := range map[string]struct {
		patience time.Duration
		other    Call
		want     string
	}{
		"nothing":        {time.Second, Call{Kind: -1}, "some ranks are not participating"},
		"another length": {time.Minute, Call{Kind: AllReduce, Dst: kernels.Of(make([]float32, 9)), Op: kernels.Sum}, "all-reduce of 9 float32"},
	} {
		t.Run(name, func(t *testing.T) {
			over := make(chan struct{})
			ranks(t, 2, Config{Patience: time.Minute}, func(rank int, g *Group) {
				g.SetPatience(c.patience) // after joining, which may take longer on a busy machine
				if rank == 1 {
					if err := g.Do(c.other); err == nil {
						t.Error("rank 1 has no error")
					}
					<-over
					return
				}
				defer close(over)
				if err := g.Do(sum); err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%v, want to read %q", err, c.want)
				}
			})
		})
	}
}

func TestJoinRefuses(t *testing.T) {
	g, err := Open(Config{Bind: "127.0.0.1", Patience: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}()
	for _, rank := range []int{-1, 1, 0} {
		if err := g.Join(rank, []Peer{{Host: "elsewhere"}}); err == nil || !strings.Contains(err.Error(), "is not in the list") {
			t.Errorf("rank %d of a list without it: %v", rank, err)
		}
	}
}

func TestAbortEndsAJoin(t *testing.T) {
	cause := errors.New("a peer died")
	for _, before := range []bool{true, false} {
		g, err := Open(Config{Bind: "127.0.0.1", Patience: 20 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		var aborts sync.WaitGroup
		aborts.Go(func() { g.Abort(cause) })
		if before {
			aborts.Wait()
		}
		absent := Peer{Host: g.Peer().Host, Addr: "absent"} // higher ranks dial, so this address is never used
		if err := g.Join(0, []Peer{g.Peer(), absent}); err == nil || !strings.Contains(err.Error(), cause.Error()) {
			t.Errorf("Join: %v, want %v", err, cause)
		}
		aborts.Go(func() { g.Abort(cause) })
		if err := g.Close(); err != nil {
			t.Error(err)
		}
		g.Abort(cause)
		aborts.Wait()
	}
}
