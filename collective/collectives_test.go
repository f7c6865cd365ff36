package collective_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// shape describes the arguments of an operation under test.
type shape struct {
	typ  kernels.Type
	op   kernels.Op
	size int // elements in an all-reduce, or per rank in other operations
	root int
}

func (s shape) String() string { return fmt.Sprintf("%d %s %s root %d", s.size, s.typ, s.op, s.root) }

// shapes returns every type and reduction at one size, and every size with one type.
func shapes(n int) []shape {
	var all []shape
	for i, t := range allTypes {
		for j, op := range allOps {
			all = append(all, shape{t, op, 173, (i + j) % n})
		}
	}
	for i, size := range []int{0, 1, n - 1, n, n + 1, 2*n + 1, 1500, 20_001} {
		all = append(all, shape{allTypes[i%len(allTypes)], allOps[i%len(allOps)], size, i % n})
	}
	for i, size := range []int{1, 173, 2500} { // sums of these small numbers fit into 8 bits
		all = append(all, shape{kernels.Block8, []kernels.Op{kernels.Sum, kernels.Average}[i%2], size, i % n})
	}
	return all
}

func (s shape) in(rank int) kernels.Vector {
	return vector(s.typ, s.size, func(i int) float64 { return input(s.op, rank, i) })
}

func (s shape) whole(n, rank int) kernels.Vector {
	return vector(s.typ, n*s.size, func(i int) float64 { return input(s.op, rank, i) })
}

func (s shape) blank(n int) kernels.Vector {
	return vector(s.typ, n*s.size, func(int) float64 { return 99 })
}

// operations run in sequence on the same communicator. Each compares its result with the reference implementation.
var operations = map[string]func(c *collective.Comm, s shape) error{
	"all-reduce": func(c *collective.Comm, s shape) error {
		x := s.in(c.Rank())
		if err := c.AllReduce(x, s.op); err != nil {
			return err
		}
		return differs(x, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), i) }))
	},
	"broadcast": func(c *collective.Comm, s shape) error {
		x := s.in(c.Rank())
		if err := c.Broadcast(x, s.root); err != nil {
			return err
		}
		return differs(x, s.in(s.root))
	},
	"reduce": func(c *collective.Comm, s shape) error {
		x := s.in(c.Rank())
		if err := c.Reduce(x, s.op, s.root); err != nil || c.Rank() != s.root {
			return err
		}
		return differs(x, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), i) }))
	},
	"all-gather": func(c *collective.Comm, s shape) error {
		src, dst := s.in(c.Rank()), s.blank(c.Size())
		if err := c.AllGather(dst, src); err != nil {
			return err
		}
		return differs(dst, s.concatenated(c.Size()))
	},
	"gather": func(c *collective.Comm, s shape) error {
		var dst kernels.Vector
		if c.Rank() == s.root {
			dst = s.blank(c.Size())
		}
		src := s.in(c.Rank())
		if err := c.Gather(dst, src, s.root); err != nil {
			return err
		}
		if err := differs(src, s.in(c.Rank())); err != nil {
			return fmt.Errorf("src was written to: %w", err)
		}
		if c.Rank() != s.root {
			return nil
		}
		return differs(dst, s.concatenated(c.Size()))
	},
	"scatter": func(c *collective.Comm, s shape) error {
		var src kernels.Vector
		if c.Rank() == s.root {
			src = s.whole(c.Size(), 0)
		}
		dst := s.blank(1)
		if err := c.Scatter(dst, src, s.root); err != nil {
			return err
		}
		return differs(dst, s.whole(c.Size(), 0).Slice(c.Rank()*s.size, (c.Rank()+1)*s.size))
	},
	"reduce-scatter": func(c *collective.Comm, s shape) error {
		src, dst := s.whole(c.Size(), c.Rank()), s.blank(1)
		if err := c.ReduceScatter(dst, src, s.op); err != nil {
			return err
		}
		if err := differs(src, s.whole(c.Size(), c.Rank())); err != nil {
			return fmt.Errorf("src was written to: %w", err)
		}
		base := c.Rank() * s.size
		return differs(dst, vector(s.typ, s.size, func(i int) float64 { return reduced(s.op, c.Size(), base+i) }))
	},
	"all-to-all": func(c *collective.Comm, s shape) error {
		src, dst := s.whole(c.Size(), c.Rank()), s.blank(c.Size())
		if err := c.AllToAll(dst, src); err != nil {
			return err
		}
		base := c.Rank() * s.size
		return differs(dst, joined(s.typ, c.Size(), func(r int) kernels.Vector {
			return vector(s.typ, s.size, func(i int) float64 { return input(s.op, r, base+i) })
		}))
	},
	"all-gather of uneven parts": func(c *collective.Comm, s shape) error {
		counts := make([]int, c.Size())
		total := 0
		for r := range counts {
			counts[r] = s.size * r % (s.size + 3)
			total += counts[r]
		}
		src := vector(s.typ, counts[c.Rank()], func(i int) float64 { return input(s.op, c.Rank(), i) })
		dst := vector(s.typ, total, func(int) float64 { return 99 })
		if err := c.AllGatherV(dst, counts, src); err != nil {
			return err
		}
		var want []byte
		for r, n := range counts {
			want = append(want, vector(s.typ, n, func(i int) float64 { return input(s.op, r, i) }).Bytes...)
		}
		return differs(dst, kernels.Vector{Type: s.typ, Bytes: want})
	},
	"all-to-all of uneven parts": func(c *collective.Comm, s shape) error {
		count := func(from, to int) int { return s.size * (from + 2*to) % (s.size/2 + 1) }
		n, me := c.Size(), c.Rank()
		srcCounts, dstCounts := make([]int, n), make([]int, n)
		var src, want []byte
		for r := range n {
			srcCounts[r], dstCounts[r] = count(me, r), count(r, me)
			src = append(src, vector(s.typ, count(me, r), func(i int) float64 { return input(s.op, me*n+r, i) }).Bytes...)
			want = append(want, vector(s.typ, count(r, me), func(i int) float64 { return input(s.op, r*n+me, i) }).Bytes...)
		}
		dst := kernels.Vector{Type: s.typ, Bytes: make([]byte, len(want))}
		if err := c.AllToAllV(dst, dstCounts, kernels.Vector{Type: s.typ, Bytes: src}, srcCounts); err != nil {
			return err
		}
		return differs(dst, kernels.Vector{Type: s.typ, Bytes: want})
	},
	"barrier": func(c *collective.Comm, _ shape) error { return c.Barrier() },
}

// concatenated returns the inputs of all ranks, in rank order.
func (s shape) concatenated(n int) kernels.Vector {
	return joined(s.typ, n, s.in)
}

// worlds returns the world sizes to test: the whole range, or a representative subset if testsize.Small is true.
func worlds(from, to int) (sizes []int) {
	for n := from; n <= to; n++ {
		if !testsize.Small() || n <= 3 || n == 5 || n == 8 {
			sizes = append(sizes, n)
		}
	}
	return sizes
}

func TestOperations(t *testing.T) {
	for name, run := range operations {
		t.Run(name, func(t *testing.T) {
			for _, n := range worlds(1, 9) {
				collectivetest.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
					for _, s := range shapes(n) {
						if err := run(c, s); err != nil {
							t.Fatalf("%s, %v: %v", name, s, err)
						}
					}
				})
			}
		})
	}
}

// Every algorithm handles long messages, which are sent in pieces.
func TestAlgorithms(t *testing.T) {
	for _, a := range topology.Algorithms() {
		t.Run(a.Kind.String()+"/"+a.Name, func(t *testing.T) {
			for _, n := range worlds(1, 9) {
				collectivetest.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
					largest := 300_007
					if n > 4 || testsize.Small() && n != 3 {
						largest /= 8 // smaller worlds already cover pieces
					}
					if err := force(c, a, 0, 1, n-1, 100, 1001, largest/parts(a.Kind, n)); err != nil {
						t.Fatal(err)
					}
				})
			}
		})
	}
}

// force runs algorithm a on vectors of the given sizes.
func force(c *collective.Comm, a topology.Named, sizes ...int) error {
	if err := c.Force(a.Kind, a.Name); err != nil {
		return err
	}
	names := map[topology.Kind]string{
		topology.AllReduce: "all-reduce", topology.Broadcast: "broadcast", topology.Reduce: "reduce",
		topology.ReduceScatter: "reduce-scatter", topology.AllGather: "all-gather",
		topology.Gather: "gather", topology.Scatter: "scatter", topology.AllToAll: "all-to-all",
	}
	for i, size := range sizes {
		s := shape{kernels.Float32, allOps[i%len(allOps)], size, (c.Size() - 1) / 2}
		if err := operations[names[a.Kind]](c, s); err != nil {
			return fmt.Errorf("%v by %s, %v: %w", a.Kind, a.Name, s, err)
		}
	}
	return nil
}

// testOver runs the checks that depend on the transport: every operation with every type and with short and long
// messages, and every algorithm with single-frame and multi-piece messages. TestOperations and TestAlgorithms cover
// all shapes and world sizes.
func testOver(t *testing.T, setup collectivetest.Setup, sizes ...int) {
	for _, n := range sizes {
		t.Run(fmt.Sprint("np ", n), func(t *testing.T) {
			setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
				var few []shape
				for i, typ := range allTypes {
					few = append(few, shape{typ, allOps[i%len(allOps)], []int{173, n + 1, 1500, 20_001}[i%4], i % n})
				}
				few = append(few, shape{kernels.Float32, kernels.Sum, 0, 0}, shape{kernels.Block8, kernels.Average, 2500, n - 1})
				for _, name := range slices.Sorted(maps.Keys(operations)) {
					for _, s := range few {
						if err := operations[name](c, s); err != nil {
							t.Fatalf("%s, %v: %v", name, s, err)
						}
					}
				}
				for _, a := range topology.Algorithms() {
					if err := force(c, a, 1001, 300_007/parts(a.Kind, n)); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
}

// parts returns the size of an operation's full vector, as a multiple of one rank's part.
func parts(k topology.Kind, n int) int {
	switch k {
	case topology.AllReduce, topology.Broadcast, topology.Reduce:
		return 1
	}
	return n
}

// All ranks must get bitwise identical results, regardless of the algorithm's reduction order.
func TestResultsAreBitwiseEqual(t *testing.T) {
	testEqual(t, collectivetest.Setup{}, worlds(2, 9)...)
}

func testEqual(t *testing.T, setup collectivetest.Setup, sizes ...int) {
	for _, n := range sizes {
		setup.Run(t, n, func(t testing.TB, rank int, c *collective.Comm) {
			for _, a := range topology.AlgorithmsFor(topology.AllReduce) {
				if err := c.Force(a.Kind, a.Name); err != nil {
					t.Fatal(err)
				}
				for i, size := range []int{1, 777, 20_011, 1, 31 * 777} {
					numbers := make([]float32, size)
					for i := range numbers {
						numbers[i] = hostile(rank, i)
					}
					x := kernels.Of(numbers)
					if i > 2 {
						x = kernels.Vector{Type: kernels.Block8, Bytes: make([]byte, kernels.Block8.Bytes(size))}
						kernels.Convert(x, kernels.Of(numbers))
					}
					if err := c.AllReduce(x, kernels.Average); err != nil {
						t.Fatal(err)
					}
					all := kernels.Vector{Type: x.Type, Bytes: make([]byte, n*len(x.Bytes))}
					if err := c.AllGather(all, x); err != nil {
						t.Fatal(err)
					}
					for r := range n {
						if err := differs(all.Slice(r*x.Len(), (r+1)*x.Len()), x); err != nil {
							t.Fatalf("%s: %d numbers in %v, compared with rank %d: %v", a.Name, size, x.Type, r, err)
						}
					}
				}
			}
		})
	}
}
