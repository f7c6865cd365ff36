package rendezvous

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func numbered(id uint64, n int) Generation {
	g := Generation{ID: id}
	for i := range n {
		g.Members = append(g.Members, Member{ID: fmt.Sprint(i, ".1"), Slot: i})
	}
	return g
}

func TestDeltaReproducesTheGeneration(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 46))
		base := numbered(3, r.IntN(12))
		next := base.clone()
		next.ID, next.Why, next.Planned = 5, "resized", true
		for k := range r.IntN(6) {
			switch n := len(next.Members); {
			case n == 0 || r.IntN(4) == 0:
				next.Members = slices.Insert(next.Members, r.IntN(n+1), Member{ID: fmt.Sprint("new", k)})
			case r.IntN(3) == 0:
				next.Members[r.IntN(n)].Phase++
			case r.IntN(2) == 0:
				slices.Reverse(next.Members[r.IntN(n):])
			default:
				i := r.IntN(n)
				next.Members = slices.Delete(next.Members, i, i+1)
			}
		}
		for _, from := range []Generation{base, {}} {
			if got, err := Diff(from, next).Apply(base); err != nil || !got.equal(next) {
				t.Fatalf("seed %d, from generation %d: got %+v (%v), want %+v", seed, from.ID, got, err, next)
			}
		}
	}
}

func TestDeltaListsOnlyTheNewMembers(t *testing.T) {
	base := numbered(1, 1000)
	next := Generation{ID: 2, Members: append(slices.Delete(slices.Clone(base.Members), 400, 401), Member{ID: "400.2"})}
	if got, want := fmt.Sprint(Diff(base, next).Runs), fmt.Sprint([]Run{{0, 400, nil}, {401, 1000, next.Members[999:]}}); got != want {
		t.Errorf("runs %s, want %s", got, want)
	}
}

func TestDeltaRefusesAnotherBase(t *testing.T) {
	base := numbered(3, 4)
	for _, d := range []Delta{
		{Base: 2},
		{Base: 3, Runs: []Run{{From: -1}}},
		{Base: 3, Runs: []Run{{From: 2, To: 1}}},
		{Base: 3, Runs: []Run{{From: 3, To: 5}}},
		{Base: 3, Runs: []Run{{To: 4}, {To: 4}}},
		{Runs: []Run{{To: 1}}},
	} {
		if g, err := d.Apply(base); err == nil {
			t.Errorf("%+v gives %+v, want an error", d, g)
		}
	}
}
