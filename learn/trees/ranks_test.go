package trees

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// randomFit returns a table and options of which no two seeds have the same mix.
func randomFit(t *testing.T, seed uint64) (*table.Table, Options) {
	random := rand.New(rand.NewPCG(seed, 3))
	half := func() bool { return random.IntN(2) == 0 }
	o := Options{Objective: []string{Squared, Logistic, Softmax, Rank, Poisson, Huber}[seed%6], Trees: 3, Depth: 4, Bins: 32, Seed: seed}
	m := shape{o.Objective, 2000 + random.IntN(4000), []int{4, 13, 37}[random.IntN(3)], half()}.make(seed)
	if seed%4 == 1 {
		m = sparse(m)
	}
	if half() {
		o.Leaves, o.Depth = 7, 0
	}
	if half() {
		o.SampleRows, o.SampleColumns = 0.7, 0.6
	}
	if half() {
		o.LeastRows, o.L1, o.L2 = 40, 0.5, 2
	}
	if half() && o.Objective != Softmax {
		o.Increasing = []string{"x1"}
	}
	tb := tableOf(t, m)
	if half() {
		tb, o.Validation = tb.Split(0.2, seed)
	}
	return tb, o
}

func (m *models) alike(t *testing.T, what string) {
	t.Helper()
	for i, model := range m.all {
		if !reflect.DeepEqual(model, m.all[0]) {
			t.Fatalf("%s: model %d of %d differs from the first: %v and %v", what, i, len(m.all), model.metrics, m.all[0].metrics)
		}
	}
}

func TestTheSameBitsOnAnyRanksAndInAnyMemory(t *testing.T) {
	testsize.Long(t)
	for seed := range uint64(12) {
		tb, o := randomFit(t, seed)
		var got models
		learntest.Run(t, 1, got.of(tb, o, usualBudget))
		b, ranks := budget{batch: 1 << (10 + seed), kept: int(seed%3) << 12}, 2+int(seed%7)
		learntest.Run(t, ranks, got.of(tb, o, b))
		got.alike(t, fmt.Sprintf("seed %d, %d ranks", seed, ranks))
	}
}

func TestTheSameBitsAfterKillsAndResizes(t *testing.T) {
	for seed := range uint64(3) {
		tb, o := randomFit(t, seed+1)
		o.Trees = 8
		var got models
		learntest.Run(t, 1, got.of(tb, o, usualBudget))
		learntest.Disturbed(t, seed, got.of(tb, o, usualBudget))
		got.alike(t, fmt.Sprint("seed ", seed))
	}
}

func TestANewGenerationTakesScoresFromTheHostsCache(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	m, path := shape{Logistic, 5000, 4, false}.make(1), filepath.Join(t.TempDir(), "rows.csv")
	text := []byte("a,b,y\n")
	for r, y := range m.Target {
		text = fmt.Appendf(text, "%v,%v,%v\n", m.Dense[4*r], m.Dense[4*r+3], y)
	}
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	var got models
	var found atomic.Bool
	train := func(s *worker.Session) error {
		all, err := table.Open(s, table.Options{Target: "y"}, path)
		if err != nil {
			return err
		}
		if files, _ := filepath.Glob(filepath.Join(all.Folder(), "scores-*")); len(files) > 0 {
			found.Store(true)
		}
		training, validation := all.Split(0.2, 1)
		b := usualBudget
		b.replayed = 0
		return got.of(training, Options{Trees: 25, Depth: 2, Bins: 16, Validation: validation}, b)(s)
	}
	learntest.Run(t, 1, train)
	learntest.Disturbed(t, 1, train)
	got.alike(t, "files")
	if !found.Load() {
		t.Error("no generation has found scores")
	}
}

// The table has several stretches, and the root several tasks. Two equal columns tie in every node.
func TestTheSameBitsOnAnyThreadsAndSparse(t *testing.T) {
	m := shape{Logistic, taskRows + 2*stretchRows, 5, false}.make(1)
	for r := range m.Target {
		m.Dense[5*r+3] = m.Dense[5*r]
	}
	o := Options{Trees: 2, Depth: 3, LeastRows: 10, SampleRows: 0.9}
	var got models
	defer parallel.SetThreads(parallel.SetThreads(1))
	learntest.Run(t, 3, got.of(tableOf(t, m), o, usualBudget))
	parallel.SetThreads(4)
	got.all = append(got.all, alone(t, m, o), alone(t, sparse(m), o))
	got.alike(t, "threads")
	if !slices.Equal(scoresOf(got.all[0], m), scoresOf(got.all[0], sparse(m))) {
		t.Error("sparse rows get other scores than dense ones")
	}
}

func TestASecondFitGoesOnFromTheFirst(t *testing.T) {
	tb, o := randomFit(t, 2)
	var short, long models
	more := o
	more.Trees = 5
	learntest.Run(t, 1, long.of(tb, more, usualBudget))
	learntest.Run(t, 1, func(s *worker.Session) error {
		for _, f := range []func(*worker.Session) error{short.of(tb, o, usualBudget), long.of(tb, more, usualBudget), short.of(tb, o, usualBudget)} {
			if err := f(s); err != nil {
				return err
			}
		}
		if s.StepsDone() != 1+more.Trees {
			return fmt.Errorf("%d steps, want one for the bins and %d rounds", s.StepsDone(), more.Trees)
		}
		return nil
	})
	short.alike(t, "fewer rounds")
	long.alike(t, "more rounds")
}

func TestSnapshotsServeOtherSharesAndOnlyTheirHistory(t *testing.T) {
	g := &grid{columns: make([]column, 1)}
	share := func(first, end int) *rows {
		var blocks []table.BinnedBlock
		for ; first < end; first += 2 {
			blocks = append(blocks, table.BinnedBlock{Block: table.Block{First: first, Rows: 2}, Bins: []uint8{0, 1}})
		}
		return newRows(g, false, blocks, 1, false)
	}
	h := &history{objective: objective{base: []float64{0}}}
	s := snapshots{folder: t.TempDir(), prefix: "scores-", every: 1}
	for round := range 3 { // the rank of rows 0 to 3 writes in round 1, that of 4 to 7 in round 2
		h.add(roundResult{trees: []tree{{{left: 1, set: set{1}}, {column: -1, value: 1}, {column: -1, value: 10}}}})
		if r := share(4*round, 4*round+4); round < 2 {
			for i := range r.scores {
				r.scores[i] = float32(100 * (4*round + i))
			}
			own := s
			own.save(r, h)
		}
	}
	restored := func(h *history) []float32 {
		r := share(2, 10)
		learntest.Run(t, 1, func(session *worker.Session) error { return r.replay(newExecutor(session), s.load(r, h), h) })
		return r.scores
	}
	if got, want := restored(h), []float32{202, 320, 401, 510, 601, 710, 3, 30}; !slices.Equal(got, want) {
		t.Errorf("scores %v, want %v", got, want)
	}
	if err := os.WriteFile(s.path(s.list()[0]), make([]byte, 16), 0o600); err != nil {
		t.Fatal(err)
	}
	h.rounds[0].stamp++
	if got, want := restored(h), slices.Repeat([]float32{3, 30}, 4); !slices.Equal(got, want) {
		t.Errorf("scores %v from a damaged file and one of another history, want %v", got, want)
	}
}

func FuzzHistory(f *testing.F) {
	h := &history{objective: objective{base: []float64{1}}}
	h.add(roundResult{trees: []tree{{{left: 1, set: set{1}}, {column: -1, value: 1}, {column: -1, value: 2}}}})
	f.Add(h.bytes)
	f.Add(h.bytes[:70])
	f.Fuzz(func(t *testing.T, kept []byte) {
		h, err := readHistory(kept, 1, 1, Options{Trees: 9})
		if err != nil {
			return
		}
		g := &grid{columns: []column{{bins: 2, edges: []float32{0, 1}}}}
		r := newRows(g, false, []table.BinnedBlock{{Block: table.Block{Rows: 3}, Bins: []uint8{0, 1, 2}}}, 1, false)
		again := &history{objective: h.objective}
		for _, l := range h.rounds {
			r.apply(&r.stretches[0], r.stretches[0].all(), l.trees)
			g.unbin(l.trees[0], 0)
			again.add(l)
		}
		if !slices.Equal(again.bytes, h.bytes) {
			t.Errorf("%x is written as %x", h.bytes, again.bytes)
		}
	})
}
