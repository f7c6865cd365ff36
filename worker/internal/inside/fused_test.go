package inside

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"golang.org/x/sys/cpu"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

var fusedSolvers = []struct {
	name string
	make func() G.Solver
}{
	{"vanilla", func() G.Solver { return G.NewVanillaSolver() }},
	{"momentum", func() G.Solver { return G.NewMomentum() }},
	{"rmsprop", func() G.Solver { return G.NewRMSPropSolver() }},
	{"adagrad", func() G.Solver { return G.NewAdaGradSolver() }},
	{"adam", func() G.Solver { return G.NewAdamSolver() }},
}

var floatTypes = []tensor.Dtype{tensor.Float32, tensor.Float64}

// eachLevel runs f with the portable kernels, and with AVX2 if the CPU has it.
func eachLevel(t *testing.T, f func(t *testing.T)) {
	if cpu.X86.HasAVX2 {
		t.Run("avx2", f)
		cpu.X86.HasAVX2 = false
		defer func() { cpu.X86.HasAVX2 = true }()
	}
	t.Run("portable", f)
}

func eachKernel(t *testing.T, f func(t *testing.T, newSolver func() G.Solver, dt tensor.Dtype)) {
	eachLevel(t, func(t *testing.T) {
		for _, s := range fusedSolvers {
			for _, dt := range floatTypes {
				t.Run(fmt.Sprint(s.name, "/", dt), func(t *testing.T) { f(t, s.make, dt) })
			}
		}
	})
}

type learnable struct{ value, grad G.Value }

func (l learnable) Value() G.Value { return l.value }

func (l learnable) Grad() (G.Value, error) {
	if l.grad == nil {
		return nil, errors.New("no gradient")
	}
	return l.grad, nil
}

func zeros(dt tensor.Dtype, shape ...int) *tensor.Dense {
	return tensor.New(tensor.Of(dt), tensor.WithShape(shape...))
}

func flatModel(dt tensor.Dtype, shapes ...[]int) (model []G.ValueGrad) {
	for _, shape := range shapes {
		model = append(model, learnable{zeros(dt, shape...), zeros(dt, shape...)})
	}
	return model
}

func fill(v G.Value, draw func(i int) float64) {
	f32, f64 := Floats(v)
	for i := range f32 {
		f32[i] = float32(draw(i))
	}
	for i := range f64 {
		f64[i] = draw(i)
	}
}

func mustOpen(t testing.TB, s G.Solver) *Solver {
	opened, err := OpenSolver(s)
	if err != nil {
		t.Fatal(err)
	}
	return opened
}

// trace takes five seeded steps, and returns the errors and the whole state after each. The options take effect in
// the third step.
func trace(s *Solver, step func([]G.ValueGrad) error, model []G.ValueGrad, options []G.SolverOpt) (state []float64, errs string) {
	r := rand.New(rand.NewPCG(6, 1))
	special := []float64{0, math.Copysign(0, -1), math.Inf(1), math.Inf(-1), math.NaN(), 1e30}
	draw := func(i int) float64 {
		switch i % 41 {
		case 3, 4:
			return special[r.IntN(2)]
		case 9:
			return special[r.IntN(len(special))]
		case 17, 22: // the first moment is denormal in float32
			return r.NormFloat64() * 1e-38
		case 18, 21: // the square is
			return r.NormFloat64() * 1e-19
		}
		return r.NormFloat64()
	}
	record := func(v G.Value) {
		f32, f64 := Floats(v)
		for _, x := range f32 {
			state = append(state, float64(x))
		}
		state = append(state, f64...)
	}
	for _, p := range model {
		fill(p.Value(), draw)
	}
	for n := range 5 {
		if n == 2 {
			for _, option := range options {
				option(s.solver)
			}
		}
		for _, p := range model {
			fill(p.(learnable).grad, draw)
		}
		errs += fmt.Sprintln(step(model))
		for i, p := range model {
			record(p.Value())
			record(p.(learnable).grad)
			for k := 0; k < s.Moments && !s.cache.Index(i).IsNil(); k++ {
				record(s.Moment(i, k))
			}
		}
		if s.Counter != nil {
			state = append(state, float64(*s.Counter))
		}
	}
	return state, errs
}

//go:noinline
func multiplyAdd(x, y, z float64) float64 { return x*y + z }

func compareWithGorgonia(t *testing.T, name string, newSolver func() G.Solver, newModel func() []G.ValueGrad, options ...G.SolverOpt) {
	t.Helper()
	ours, theirs := mustOpen(t, newSolver()), mustOpen(t, newSolver())
	if _, adam := ours.solver.(*G.AdamSolver); adam && multiplyAdd(0.1, 10, -1) != 0 {
		t.Skip("this build fuses the multiply-adds of gorgonia's Adam")
	}
	got, gotErrs := trace(ours, ours.Step, newModel(), options)
	want, wantErrs := trace(theirs, theirs.solver.Step, newModel(), options)
	if gotErrs != wantErrs || len(got) != len(want) {
		t.Fatalf("%s: %d values and errors %q, want %d and %q", name, len(got), gotErrs, len(want), wantErrs)
	}
	for i := range want {
		if math.Float64bits(got[i]) != math.Float64bits(want[i]) && !(math.IsNaN(got[i]) && math.IsNaN(want[i])) {
			t.Fatalf("%s: step %d: state[%d] = %v, want %v", name, 1+i/(len(want)/5), i%(len(want)/5), got[i], want[i])
		}
	}
}

func TestStepMatchesGorgoniaForAllOptions(t *testing.T) {
	groups := [][]G.SolverOpt{
		{G.WithL1Reg(0.03)},
		{G.WithL2Reg(0.07)},
		{G.WithBatchSize(3)},
		{G.WithClip(0.3)},
		{G.WithLearnRate(0.7), G.WithEps(1e-3)},
		{G.WithRho(0.93), G.WithBeta1(0.6), G.WithBeta2(0.97), G.WithMomentum(0.8)},
	}
	edges := map[string]G.SolverOpt{
		"clip 0": G.WithClip(0), "clip -1": G.WithClip(-1), "eps 0": G.WithEps(0), "batch 0.5": G.WithBatchSize(0.5),
		"L1 0": G.WithL1Reg(0), "L2 0": G.WithL2Reg(0), "rate 0": G.WithLearnRate(0), "beta1 1": G.WithBeta1(1),
	}
	eachKernel(t, func(t *testing.T, newSolver func() G.Solver, dt tensor.Dtype) {
		newModel := func() []G.ValueGrad {
			return flatModel(dt, []int{1}, []int{1, 1}, []int{3}, []int{8, 1}, []int{3, 7, 11})
		}
		for set := range 1 << len(groups) {
			var options []G.SolverOpt
			for i, group := range groups {
				if set>>i&1 == 1 {
					options = append(options, group...)
				}
			}
			compareWithGorgonia(t, fmt.Sprintf("options %06b", set), newSolver, newModel, options...)
		}
		for name, option := range edges {
			compareWithGorgonia(t, name, newSolver, newModel, option)
		}
	})
}

func TestStepMatchesGorgoniaForLargeTensors(t *testing.T) {
	defer parallel.SetThreads(parallel.Threads())
	for _, threads := range []int{1, 3} {
		parallel.SetThreads(threads)
		for _, dt := range floatTypes {
			compareWithGorgonia(t, fmt.Sprint(dt, " on ", threads), func() G.Solver { return G.NewAdamSolver() },
				func() []G.ValueGrad { return flatModel(dt, []int{140_003}) })
		}
	}
}

func TestStepMatchesGorgoniaForUnusualValues(t *testing.T) {
	eachKernel(t, func(t *testing.T, newSolver func() G.Solver, dt tensor.Dtype) {
		for name, unusual := range map[string]func() learnable{
			"scalar":       func() learnable { return learnable{G.NewF64(0), G.NewF64(0)} },
			"no gradient":  func() learnable { return learnable{zeros(dt, 9), nil} },
			"other shape":  func() learnable { return learnable{zeros(dt, 3, 4), zeros(dt, 4, 3)} },
			"other type":   func() learnable { return learnable{zeros(tensor.Float32, 9), zeros(tensor.Float64, 9)} },
			"row gradient": func() learnable { return learnable{zeros(dt, 9), zeros(dt, 1, 9)} },
			"shared memory": func() learnable {
				w := zeros(dt, 9)
				return learnable{w, w}
			},
			"transposed": func() learnable {
				g := zeros(dt, 4, 3)
				if err := g.T(); err != nil {
					t.Fatal(err)
				}
				return learnable{zeros(dt, 3, 4), g}
			},
			"view": func() learnable {
				w, err := zeros(dt, 3, 6).Slice(nil, G.S(1, 5))
				if err != nil {
					t.Fatal(err)
				}
				return learnable{w, zeros(dt, 3, 4)}
			},
		} {
			compareWithGorgonia(t, name, newSolver, func() []G.ValueGrad {
				flat := flatModel(dt, []int{9}, []int{17})
				return []G.ValueGrad{flat[0], unusual(), flat[1]}
			}, G.WithClip(0.5))
		}
	})
}

func TestStepDoesNotAllocateForTapeMachineNodes(t *testing.T) {
	eachKernel(t, func(t *testing.T, newSolver func() G.Solver, dt tensor.Dtype) {
		g := G.NewGraph()
		a := G.NewMatrix(g, dt, G.WithName("a"), G.WithShape(5, 7), G.WithInit(G.Ones()))
		b := G.NewMatrix(g, dt, G.WithName("b"), G.WithShape(7, 3), G.WithInit(G.Ones()))
		if _, err := G.Grad(G.Must(G.Sum(G.Must(G.Mul(a, b)))), a, b); err != nil {
			t.Fatal(err)
		}
		vm := G.NewTapeMachine(g, G.BindDualValues(a, b))
		defer vm.Close()
		if err := vm.RunAll(); err != nil {
			t.Fatal(err)
		}
		s, model := mustOpen(t, newSolver()), append(flatModel(dt, []int{1, 1}), a, b)
		allocations := testing.AllocsPerRun(5, func() {
			if err := s.Step(model); err != nil {
				t.Fatal(err)
			}
		})
		if allocations != 0 {
			t.Errorf("%v allocations per step, want 0", allocations)
		}
	})
}

// BenchmarkStep updates a 784-300-100-10 MLP, which has 266k parameters. The time includes a copy of the gradients.
// In the denormal case, every eighth weight has a zero gradient and a moment that has decayed.
func BenchmarkStep(b *testing.B) {
	for _, solver := range fusedSolvers {
		for _, dt := range floatTypes {
			for _, variant := range []string{"gorgonia", "fused", "denormal"} {
				b.Run(fmt.Sprint(solver.name, "/", dt, "/", variant), func(b *testing.B) {
					benchmarkStep(b, mustOpen(b, solver.make()), dt, variant)
				})
			}
		}
	}
}

func benchmarkStep(b *testing.B, s *Solver, dt tensor.Dtype, variant string) {
	model, step := flatModel(dt, []int{784, 300}, []int{300, 100}, []int{100, 10}), s.Step
	if err := step(model); err != nil {
		b.Fatal(err)
	}
	source := zeros(dt, 784*300)
	fill(source, func(i int) float64 { return float64(i % 8) })
	switch variant {
	case "gorgonia":
		step = s.solver.Step
	case "denormal":
		smallest := math.SmallestNonzeroFloat64
		if dt == tensor.Float32 {
			smallest = math.SmallestNonzeroFloat32
		}
		for i := range s.Params() {
			fill(s.Moment(i, 0), func(int) float64 { return smallest })
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		for _, p := range model {
			copy(p.(learnable).grad.(*tensor.Dense).Raw, source.Raw)
		}
		if err := step(model); err != nil {
			b.Fatal(err)
		}
	}
}
