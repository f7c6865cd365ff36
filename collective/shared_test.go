package collective_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
)

// placed copies v to shared memory if reached is true. Otherwise it returns v.
func placed(t testing.TB, c *collective.Comm, v kernels.Vector, reached bool) kernels.Vector {
	t.Helper()
	if !reached {
		return v
	}
	p, err := c.Alloc(len(v.Bytes))
	if err != nil {
		t.Fatal(err)
	}
	copy(p, v.Bytes)
	return kernels.Vector{Type: v.Type, Bytes: p}
}

// sharedSizes are byte counts near the thresholds at which a shared-memory all-reduce changes its method.
var sharedSizes = []int{0, 8, 24, 32, 8 << 10, 16 << 10, 16<<10 + 8, 64 << 10, 300_000, 1<<20 + 24, 2_500_008}

// A placing either copies a vector to shared memory or returns it unchanged.
type placing func(v kernels.Vector) kernels.Vector

// sharedOperations are the operations that send no messages when ranks share memory.
var sharedOperations = []func(c *collective.Comm, s shape, place placing) error{
	func(c *collective.Comm, s shape, place placing) error {
		x := place(s.in(c.Rank()))
		if err := c.AllReduce(x, s.op); err != nil {
			return fmt.Errorf("all-reduce: %w", err)
		}
		return differs(x, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), i) }))
	},
	func(c *collective.Comm, s shape, place placing) error {
		src, dst := place(s.whole(c.Size(), c.Rank())), place(s.blank(1))
		base := c.Rank() * s.size
		if s.root == 1 {
			dst = src.Slice(base, base+s.size)
		}
		if err := c.ReduceScatter(dst, src, s.op); err != nil {
			return fmt.Errorf("reduce-scatter: %w", err)
		}
		return differs(dst, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), base+i) }))
	},
	// dst overlaps a part of src that other ranks still need.
	func(c *collective.Comm, s shape, place placing) error {
		src, base := place(s.whole(c.Size(), c.Rank())), c.Rank()*s.size
		dst := src.Slice(0, s.size)
		if err := c.ReduceScatter(dst, src, s.op); err != nil {
			return fmt.Errorf("reduce-scatter to the front: %w", err)
		}
		return differs(dst, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), base+i) }))
	},
	func(c *collective.Comm, s shape, place placing) error {
		src, dst := s.in(c.Rank()), place(s.blank(c.Size()))
		if err := c.AllGather(dst, src); err != nil {
			return fmt.Errorf("all-gather: %w", err)
		}
		return differs(dst, s.concatenated(c.Size()))
	},
	func(c *collective.Comm, s shape, place placing) error {
		counts, total := make([]int, c.Size()), 0
		for r := range counts {
			counts[r] = s.size * r / (c.Size() - 1) // from empty to the full size
			total += counts[r]
		}
		dst := place(vector(s.typ, total, func(int) float64 { return 99 }))
		src, want := s.in(c.Rank()).Slice(0, counts[c.Rank()]), []byte(nil)
		if err := c.AllGatherV(dst, counts, src); err != nil {
			return fmt.Errorf("all-gather of uneven parts: %w", err)
		}
		for r, n := range counts {
			want = append(want, s.in(r).Slice(0, n).Bytes...)
		}
		return differs(dst, kernels.Vector{Type: s.typ, Bytes: want})
	},
	func(c *collective.Comm, s shape, place placing) error {
		x := place(s.in(c.Rank()))
		if err := c.Broadcast(x, s.root); err != nil {
			return fmt.Errorf("broadcast: %w", err)
		}
		return differs(x, s.in(s.root))
	},
}

// testShared runs many operations on one lane, with vectors of all sizes in shared and private memory.
func testShared(t *testing.T, setup collectivetest.Setup, n int, seed uint64) {
	setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
		if !c.Shares() {
			t.Fatal("the ranks don't share memory")
		}
		r := rand.New(rand.NewPCG(seed, 0)) // the same on all ranks
		for i := range 60 {
			s := shape{typ: allTypes[r.IntN(len(allTypes))], op: allOps[r.IntN(len(allOps))], root: r.IntN(n)}
			s.size = sharedSizes[r.IntN(len(sharedSizes))] / s.typ.Size()
			where := r.IntN(3) // shared, private, some of each
			var held []kernels.Vector
			place := func(v kernels.Vector) kernels.Vector {
				v = placed(t, c, v, where == 0 || where == 2 && (rank+i)%2 == 0)
				held = append(held, v)
				return v
			}
			run := r.IntN(len(sharedOperations))
			if 0 < run && run < len(sharedOperations)-1 { // operations on per-rank parts
				s.size /= n
			}
			if err := sharedOperations[run](c, s, place); err != nil {
				t.Fatalf("operation %d, %v: %v", i, s, err)
			}
			if i%7 == 0 {
				if err := c.Barrier(); err != nil {
					t.Fatal(err)
				}
			}
			if where == 0 {
				for _, v := range held {
					if err := c.Free(v.Bytes); err != nil {
						t.Fatal(err)
					}
				}
			}
		}
	})
}

func TestShared(t *testing.T) {
	for _, n := range []int{2, 3, 5} {
		t.Run(fmt.Sprintf("np %d", n), func(t *testing.T) { testShared(t, collectivetest.Setup{}, n, uint64(n)) })
	}
}

// Successive groups reuse the same boards, whose tick counters keep advancing.
func TestSharedGroups(t *testing.T) {
	collectivetest.Run(t, 4, func(t testing.TB, rank int, c *collective.Comm) {
		for round := range 6 {
			pair := []int{rank &^ 1, rank | 1}
			if round%2 == 1 {
				pair = []int{rank & 1, rank&1 + 2}
			}
			g, err := c.Sub(pair)
			if err != nil {
				t.Fatal(err)
			}
			if !g.Shares() {
				t.Fatal("the ranks of the group don't share memory")
			}
			for i := range 1 + (rank/2+round)%3 { // pairs run different numbers of operations
				if round%2 == 1 {
					i = 0
				}
				s := shape{typ: kernels.Float32, op: kernels.Sum, size: 1 + 5000*i}
				x := s.in(g.Rank())
				if err := g.AllReduce(x, s.op); err != nil {
					t.Fatal(err)
				}
				if err := differs(x, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, 2, i) })); err != nil {
					t.Fatalf("round %d: %v", round, err)
				}
				if round%2 == 1 {
					break
				}
			}
			if err := g.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
