package drift

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// first answers a row of so many numbers with the first one.
type first int

func (f first) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, int(f)}}}
}

func (first) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open, 1}}}
}

func (f first) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := serving.Tensor{Name: "y", Type: serving.FP32, Shape: []int{in[0].Rows(), 1}}
	for i := range in[0].Rows() {
		out.Data = append(out.Data, in[0].Data[4*int(f)*i:][:4]...)
	}
	return []serving.Tensor{out}, nil
}

// source draws the number at a place of a row.
type source func(r *rand.Rand, at int) float64

func normal(r *rand.Rand, _ int) float64 { return r.NormFloat64() }
func tailed(r *rand.Rand, _ int) float64 { return math.Exp(r.NormFloat64()) }
func rare(r *rand.Rand, _ int) float64   { return math.Floor(r.Float64() + 0.02) }
func kinds(r *rand.Rand, _ int) float64  { return math.Floor(5 * r.ExpFloat64()) }

// strokes are pictures that are mostly dark.
func strokes(r *rand.Rand, _ int) float64 { return max(0, 5*r.Float64()-4) }

// plus moves the last of so many columns.
func plus(s source, by float64, width int) source {
	return func(r *rand.Rand, at int) float64 { return s(r, at) + by*float64((at+1)/width) }
}

// served is a version whose baseline is a sample of a source.
type served struct {
	*Monitor
	models  *repository.Repository
	model   first
	version *repository.Version
	random  *rand.Rand
	now     time.Duration
	told    []Report
}

type setting struct {
	width, rows        int // 1,000 rows if 0
	early, categorical bool
}

func serve(t testing.TB, seed int, from source, o setting) *served {
	s := &served{model: first(o.width), random: rand.New(rand.NewPCG(uint64(seed), 0))}
	if o.rows == 0 {
		o.rows = 1000
	}
	var table []bool
	if o.categorical {
		table = make([]bool, o.width)
		table[o.width-1] = true
	}
	before, err := baseline.MeasureTable(s.model, [][]serving.Tensor{s.draw(from, o.rows)}, table)
	if err != nil {
		t.Fatal(err)
	}
	for i := range before {
		if o.early {
			before[i].Columns = nil
		}
	}
	s.version = &repository.Version{Model: "m", Number: 1, Queue: queue.New([]serving.Model{s.model}, 8, 64, nil), Data: &repository.Data{Baseline: before}}
	models := new(repository.Repository)
	models.Put(s.version)
	t.Cleanup(models.Close)
	s.models, s.Monitor = models, Watch(models, func(r Report) { s.told = append(s.told, r) })
	s.clock = func() time.Duration { return s.now }
	return s
}

func (s *served) draw(from source, rows int) []serving.Tensor {
	t := serving.Tensor{Name: "x", Type: serving.FP32, Shape: []int{rows, int(s.model)}}
	for i := range rows * int(s.model) {
		t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(float32(from(s.random, i%int(s.model)))))
	}
	return []serving.Tensor{t}
}

func (s *served) answer(from source, rows int) repository.Answer {
	in := s.draw(from, rows)
	out, _ := s.model.Run(in)
	return repository.Answer{Version: s.version, In: in, Out: out}
}

// send has rows answered at a pace at which all are counted.
func (s *served) send(from source, rows int) {
	for ; rows > 0; rows -= blockRows {
		s.now += time.Second
		s.Saw(s.answer(from, min(rows, blockRows)))
	}
}

func TestAnAlarmWithinAThousandShiftedRows(t *testing.T) {
	inverted := func(r *rand.Rand, at int) float64 { return 1 - strokes(r, at) }
	gaps := func(r *rand.Rand, at int) float64 {
		if at == 3 && r.IntN(5) == 0 {
			return math.NaN()
		}
		return r.NormFloat64()
	}
	deviation := math.Sqrt((math.E - 1) * math.E) // of tailed
	for _, c := range []struct {
		name     string
		was, is  source
		o        setting
		moved    string
		attempts int
	}{
		{"normal", normal, plus(normal, 0.5, 4), setting{width: 4}, "x.3", 50},
		{"one of many columns", normal, plus(normal, 0.5, 32), setting{width: 32}, "x.31", 5},
		{"a long tail", tailed, plus(tailed, deviation/2, 4), setting{width: 4}, "x.3", 20},
		{"inverted pictures", strokes, inverted, setting{width: 64}, "x.mean", 3},
		{"a fifth missing", normal, gaps, setting{width: 4}, "x.3", 5},
		{"other categories", kinds, plus(kinds, 1, 2), setting{width: 2, categorical: true}, "x.1", 5},
		{"normal, by a histogram", normal, plus(normal, 0.5, 4), setting{width: 4, early: true}, "x.3", 20},
		{"inverted pictures, by a histogram", strokes, inverted, setting{width: 64, early: true}, "x", 3},
	} {
		slowest := 0
		for seed := range c.attempts {
			s, rows := serve(t, seed, c.was, c.o), 0
			for s.send(c.was, 1000); rows < 1000 && len(s.told) == 0; rows += blockRows {
				s.send(c.is, blockRows)
			}
			if len(s.told) != 1 || rows == 0 || !strings.Contains(s.told[0].String(), `"`+c.moved+`"`) {
				t.Errorf("%s, seed %d: after %d shifted rows %v, want an alarm for %s", c.name, seed, rows, s.told, c.moved)
			}
			slowest = max(slowest, rows)
		}
		t.Logf("%s: an alarm after %d rows at most, in %d attempts", c.name, slowest, c.attempts)
	}
}

func TestNoAlarmInAHundredWindowsWithoutShift(t *testing.T) {
	testsize.Long(t)
	for _, c := range []struct {
		name string
		from source
		o    setting
	}{
		{"normal", normal, setting{width: 1}},
		{"a long tail", tailed, setting{width: 1}},
		{"rare ones", rare, setting{width: 1}},
		{"many columns", normal, setting{width: 32}},
		{"pictures", strokes, setting{width: 36}},
		{"categories", kinds, setting{width: 1, categorical: true}},
		{"a small baseline", normal, setting{width: 2, rows: 40}},
		{"a histogram", tailed, setting{width: 1, early: true}},
		{"a histogram of pictures", strokes, setting{width: 36, early: true}},
	} {
		for seed := range 5 { // each has a baseline with errors of its own
			s := serve(t, seed, c.from, c.o)
			s.send(c.from, 20*1000)
			if len(s.told) > 0 || s.Report(s.version).Rows != 1000 {
				t.Errorf("%s, seed %d: %v, in a window of %d rows", c.name, seed, s.told, s.Report(s.version).Rows)
			}
		}
	}
}

func TestATrifleIsNoAlarmHoweverLargeTheBaseline(t *testing.T) {
	s := serve(t, 1, normal, setting{width: 1, rows: 50_000})
	s.send(plus(normal, 0.05, 1), 50_000)
	if len(s.told) > 0 {
		t.Error(s.told)
	}
}

func TestAnAlarmIsToldOnceAndEnds(t *testing.T) {
	s := serve(t, 1, normal, setting{width: 2})
	s.send(plus(normal, 100, 2), leastRows-1)
	if len(s.told) > 0 {
		t.Fatalf("too early: %v", s.told)
	}
	s.send(plus(normal, 0.33, 2), 30_000) // at the limit
	s.send(plus(normal, 2, 2), 1101)
	moved := s.Report(s.version).Moved()
	if len(s.told) != 1 || !s.told[0].Alarm || len(moved) != 1 || !approx.Equal(moved[0].Shift, 2, 0.2) {
		t.Fatalf("told %v, and %+v has moved; want one alarm, and a shift of 2", s.told, moved)
	}
	s.send(normal, 2000)
	if len(s.told) != 2 || s.told[1].Alarm {
		t.Errorf("told %v, want the alarm and its end", s.told)
	}
}

func TestDistancesAreThoseOfTheBook(t *testing.T) {
	was, is := []float64{0.25, 0.25, 0.5, 0}, []float64{0.375, 0.5, 0.125, 0}
	psi := 0.125*math.Log(1.5) + 0.25*math.Log(2) + 0.375*math.Log(4)
	if d := distance(was, is, 1e9, true); !approx.Equal(d.PSI, psi, 1e-6) || d.KS != 0.375 {
		t.Errorf("%+v, want a PSI of %v and a KS of 0.375", d, psi)
	}
	if d := distance([]float64{0.5, 0.5, 0, 0}, []float64{0.25, 0.25, 0.25, 0.25}, 100, false); d.KS != 0.25 {
		t.Errorf("categories have a KS of %v, want 0.25", d.KS)
	}
}

func TestHighLoadIsSampledEvenly(t *testing.T) {
	s := serve(t, 1, normal, setting{width: 1})
	at := 0.0
	sorted := s.answer(func(*rand.Rand, int) float64 { at++; return math.Sqrt2 * math.Erfinv(at/500.5-1) }, 1000)
	for range 1000 { // 100,000 rows a second, for 10 s
		s.now += 10 * time.Millisecond
		s.Saw(sorted)
	}
	if n := s.watch(s.version).counted; n < burst+9900 || n > burst+10_001 || len(s.told) > 0 {
		t.Errorf("%d rows were counted, want %d; told %v", n, burst+10_000, s.told)
	}
	if n := testing.AllocsPerRun(10, func() { s.now += time.Second; s.Saw(sorted) }); n > 0 {
		t.Errorf("counting allocates %v times", n)
	}
}

func TestRequestsAreCountedAtOnceAndByVersion(t *testing.T) {
	s := serve(t, 1, normal, setting{width: 2})
	var clients sync.WaitGroup
	for range 4 {
		in := s.draw(normal, 100)
		clients.Go(func() {
			if _, _, err := s.models.Run(t.Context(), "m", "", in); err != nil || s.Report(s.version).Rows == 0 {
				t.Errorf("no rows were counted: %v", err)
			}
		})
	}
	clients.Wait()
	shadow := s.answer(normal, 100)
	shadow.Shadow = true
	s.Saw(shadow)
	if s.Report(s.version).Rows != 400 {
		t.Errorf("%d rows, want 400", s.Report(s.version).Rows)
	}
	old := weak.Make(s.version)
	s.version = &repository.Version{Model: "m", Number: 1, Queue: queue.New([]serving.Model{s.model}, 8, 64, nil)}
	s.Report(s.version) // a candidate is watched while the old version is still there
	s.models.Put(s.version)
	s.send(normal, 300)
	if len(s.told) != 1 || !strings.Contains(s.told[0].String(), "has no baseline") {
		t.Errorf("told %v", s.told)
	}
	for end := time.Now().Add(time.Minute); ; runtime.GC() {
		if _, watched := s.watches.Load(old); !watched && old.Value() == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatal("the replaced version stays in memory")
		}
	}
}

func TestTablesGoByTheirNames(t *testing.T) {
	for _, early := range []bool{false, true} {
		s := serve(t, 1, rare, setting{width: 3, categorical: true, early: early})
		data := s.version.Data
		data.Columns, data.Preprocessing = []string{"y", "\xff", "town"}, []byte(`{"table":{"categories":{"town":["Oslo","Rome"]}}}`)
		want := "y ? town Oslo Rome others missing y (2)"
		if early { // the histograms are called like the columns, and categories have none
			data.Columns[0], data.Baseline[0].Name, data.Baseline[1].Name, data.Baseline[2].Name = "age", "age", "\xff", "gone"
			want = "age ? y"
		}
		var got []string
		for _, c := range s.Report(s.version).Columns {
			got = append(got, c.Name)
			for _, r := range c.Ranges {
				if c.Name == "town" {
					got = append(got, r.Name)
				}
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

// FuzzBaseline counts rows against whatever a bundle may hold.
func FuzzBaseline(f *testing.F) {
	f.Add(`[{"columns":[{"tensor":"x","of":"number","at":1,"edges":[0],"counts":[50,50,0],"rows":100}]}]`)
	f.Add(`[{"columns":[{"tensor":"y","output":true,"of":"class","categories":[-1,1e300],"counts":[1,0,0,0],"rows":99}]}]`)
	f.Add(`[{"columns":[{"tensor":"x","of":"any","counts":[1],"rows":100},{"tensor":"x","of":"number","at":2,"counts":[1,1],"rows":100}]}]`)
	f.Add(`[{"name":"x.0","numbers":100,"quantiles":{"0":1,"1":-1},"histogram":[50,-3,50]},{"name":"y","numbers":100}]`)
	f.Fuzz(func(t *testing.T, text string) {
		s := serve(t, 1, normal, setting{width: 2, rows: 1})
		if s.version.Data.Baseline = nil; json.Unmarshal([]byte(text), &s.version.Data.Baseline) != nil {
			return
		}
		s.send(normal, leastRows)
		if _, err := json.Marshal(s.Report(s.version)); err != nil {
			t.Error(err)
		}
	})
}

func TestEveryRowOfALongerOutputIsSampled(t *testing.T) {
	w := watch{row: make([]baseline.Row, 1), random: rand.New(rand.NewPCG(1, 2))}
	a := repository.Answer{Out: []serving.Tensor{{Type: serving.UINT8, Shape: []int{3, 1}, Data: []byte{0, 1, 2}}}}
	seen := make(map[byte]bool)
	for range 50 {
		w.cut(a, 0, 1)
		seen[w.row[0].Data[0]] = true
	}
	if len(seen) != 3 {
		t.Errorf("sampled the rows %v, want all 3", seen)
	}
}
