package control

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

func generationOf(n int) rendezvous.Generation {
	g := rendezvous.Generation{ID: 1}
	for i := range n {
		g.Members = append(g.Members, rendezvous.Member{
			ID: fmt.Sprint(i, ".1"), Host: fmt.Sprintf("node-%04d", i/8), Addr: fmt.Sprintf("10.20.%d.%d:%d", i/2048, i/8%256, 40000+i), Slot: i, PID: 100000 + i,
		})
	}
	return g
}

// replaced returns the generation after g, in which a new process has replaced a rank.
func replaced(g rendezvous.Generation, rank int) rendezvous.Generation {
	m := g.Members[rank]
	m.ID = fmt.Sprint(m.Slot, ".", g.ID+1)
	return rendezvous.Generation{ID: g.ID + 1, Why: "a rank died", Members: append(slices.Delete(slices.Clone(g.Members), rank, rank+1), m)}
}

func TestADeathCostsARankTheSameBytesAtAnySize(t *testing.T) {
	for _, n := range []int{8, 10240} {
		j, g := startJob(t), generationOf(n)
		c := j.dial("0.1")
		follow := func(next rendezvous.Generation) (bytes uint64) {
			before := c.nc.Stats().InBytes
			if err := j.store.Commit(t.Context(), next.ID-1, next); err != nil {
				t.Fatal(err)
			}
			if got, err := c.Watch(t.Context(), next.ID-1); err != nil || !reflect.DeepEqual(got, next) {
				t.Fatalf("%d ranks: generation %d arrives with %d members, and differs (%v)", n, next.ID, len(got.Members), err)
			}
			return c.nc.Stats().InBytes - before
		}
		if got, most := follow(g), uint64(1000+16*n); got > most {
			t.Errorf("%d ranks: the first generation takes %d bytes, want at most %d", n, got, most)
		}
		if got := follow(replaced(g, n/2)); got > 300 {
			t.Errorf("%d ranks: a death takes %d bytes, want at most 300", n, got)
		}
	}
}

func TestAClientWithAForgottenGenerationGetsAllMembers(t *testing.T) {
	j, g := startJob(t), generationOf(4)
	behind, follower := j.dial("0.1"), j.dial("1.1")
	for ; ; g = replaced(g, 2) {
		if err := j.store.Commit(t.Context(), g.ID-1, g); err != nil {
			t.Fatal(err)
		}
		c := follower
		if g.ID == 1 || g.ID == keptGenerations+3 {
			c = behind
		}
		if got, err := c.Watch(t.Context(), g.ID-1); err != nil || !reflect.DeepEqual(got, g) {
			t.Fatalf("got %+v (%v), want %+v", got, err, g)
		}
		if g.ID == keptGenerations+3 {
			return
		}
	}
}

// Programs that were built with 0.2.0 don't say which generation they have, and understand only plain JSON.
func TestAnOlderClientGetsAllMembers(t *testing.T) {
	j, g := startJob(t), generationOf(1000)
	if err := j.store.Commit(t.Context(), 0, g); err != nil {
		t.Fatal(err)
	}
	c := j.dial("0.1")
	for subject, body := range map[string]string{subjectWatch: `{"after":0}`, subjectCurrent: ""} {
		data, err := c.ask(t.Context(), subject, []byte(body), responseTimeout)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := decode[reply](data); err != nil || !reflect.DeepEqual(r.Generation, &g) {
			t.Errorf("%s: response %.80q (%v), want all members", subject, data, err)
		}
	}
}
