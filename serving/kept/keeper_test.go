package kept

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/worker/data/parquet"
)

// first answers with the first numbers of a row.
type first struct{ takes, gives int }

func (f first) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, f.takes}}}
}

func (f first) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{serving.Open, f.gives}}}
}

func (f first) Run(in []serving.Tensor) ([]serving.Tensor, error) {
	out := serving.Tensor{Name: "y", Type: serving.FP32, Shape: []int{in[0].Rows(), f.gives}}
	for row := range slices.Chunk(in[0].Data, 4*f.takes) {
		out.Data = append(out.Data, row[:4*f.gives]...)
	}
	return []serving.Tensor{out}, nil
}

// rig is a keeper that watches the model m.
type rig struct {
	*Keeper
	t       *testing.T
	version *repository.Version
	models  repository.Repository
	stop    func()
	said    []string // read it after stop
}

var pets = repository.Data{Labels: []string{"cat", "dog"}}

func newRig(t *testing.T, dir string, o Options, m first, about repository.Data) *rig {
	r := &rig{t: t, version: &repository.Version{Model: "m", Number: 3, Data: &about, Queue: queue.New([]serving.Model{m}, 256, 16, func(queue.Work) {})}}
	o.Say = func(line string) { r.said = append(r.said, line) }
	r.Keeper = must(Open(dir, o))
	r.models.Put(r.version)
	r.models.Watch(r.Keeper)
	t.Cleanup(r.models.Close)
	return r
}

var all = Options{Share: 1, For: time.Hour, Bytes: 1 << 30}

func (r *rig) run() *rig {
	ctx, cancel := context.WithCancel(r.t.Context())
	var running sync.WaitGroup
	running.Go(func() { r.Run(ctx) })
	r.stop = func() { cancel(); running.Wait() }
	r.t.Cleanup(r.stop)
	return r
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (r *rig) ask(id string, numbers ...float32) {
	r.t.Helper()
	width := r.version.Inputs()[0].Row()
	in := serving.Tensor{Name: "x", Type: serving.FP32, Shape: []int{len(numbers) / width, width}, Data: must(binary.Append(nil, binary.LittleEndian, numbers))}
	a := r.version.Answer(r.t.Context(), []serving.Tensor{in})
	a.ID = id
	if a.Err != nil {
		r.t.Fatal(a.Err)
	}
	r.models.Tell(a)
	clear(in.Data) // as a server uses its memory again
}

// label sends lines of CSV, and wants so many joined, unknown, repeated and invalid.
func (r *rig) label(lines string, want ...int) (got receipt) {
	r.t.Helper()
	answer, err := r.Label(r.t.Context(), "m", []byte("id,label\n"+lines), true)
	if err != nil || json.Unmarshal(answer, &got) != nil || !slices.Equal([]int{got.Joined, got.Unknown, got.Repeated, got.Invalid}, want) {
		r.t.Fatalf("labels %q: %s, %v; want %v", lines, answer, err, want)
	}
	return got
}

// metric is the sum of the series of a name.
func (r *rig) metric(name string) (sum float64) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(r.Keeper)
	for _, family := range must(registry.Gather()) {
		for _, m := range family.Metric {
			if family.GetName() == name {
				sum += m.GetCounter().GetValue() + m.GetGauge().GetValue()
			}
		}
	}
	return sum
}

func texts(table *parquet.Table, column string, names ...string) (list []string) {
	classes, one := must(table.Classes(column, names...)), make([]float32, 1)
	for i := range classes.Len() {
		_ = classes.Read(i, one) // it is in memory
		list = append(list, classes.Names[int(one[0])])
	}
	return list
}

func files(dir string) (found []fs.FileInfo) {
	for _, path := range must(filepath.Glob(filepath.Join(dir, "m", "*", "*"))) {
		found = append(found, must(os.Stat(path)))
	}
	return found
}

func TestLabelsJoinTheirRowsAlsoAfterARestart(t *testing.T) {
	dir := t.TempDir()
	r := newRig(t, dir, all, first{3, 2}, pets).run()
	r.ask("a", 1, 0, 10)
	r.ask("b", 0, 1, 20, 1, 0, 30, 0, 1, 40)
	got := r.label("a/0,cat\nb/1,dog\nb/1,cat\nc,cat\nb/0,bird\n", 2, 1, 1, 1)
	if said := strings.Join(got.Warnings, "\n"); len(got.Warnings) != 3 || !strings.Contains(said, `"bird" is not one of`) || !strings.Contains(said, `id "c": no logged row`) {
		t.Errorf("warnings:\n%s", said)
	}
	if accuracy := r.metric("gorun_live_accuracy"); accuracy != 0.5 {
		t.Errorf("live accuracy %v, want 0.5", accuracy)
	}
	r.ask("last", 0, 1, 50)
	r.stop()

	r = newRig(t, dir, all, first{3, 2}, pets).run()
	r.label("a,dog\nlast,dog\n", 1, 0, 1, 0)
	table := must(parquet.Open(filepath.Join(dir, "m", "labelled")))
	x, labels := must(table.Numbers("x")).Values, texts(table, "label")
	var rows []string
	for i, label := range labels {
		rows = append(rows, fmt.Sprint(x[3*i:3*i+3], label))
	}
	slices.Sort(rows)
	if fmt.Sprint(table.Names(), rows) != "[x label] [[0 1 50]dog [1 0 10]cat [1 0 30]dog]" {
		t.Errorf("labelled: %v %v", table.Names(), rows)
	}
	table = must(parquet.Open(filepath.Join(dir, "m", "rows")))
	if ids := slices.Sorted(slices.Values(texts(table, "_id"))); fmt.Sprint(table.Names(), ids) != "[_id _time _version _answer _y x] [a b/0 b/1 b/2 last]" {
		t.Errorf("rows: %v %v", table.Names(), ids)
	}
	for _, f := range files(dir) {
		if f.Mode() != 0o600 {
			t.Errorf("%s has mode %v", f.Name(), f.Mode())
		}
	}
}

func TestATableKeepsItsColumns(t *testing.T) {
	dir := t.TempDir()
	about := `{"columns":["size","town","day","_id"],"table":{"target":"price","categories":{"town":["Ulm","Rome"]},"kinds":{"day":"date","_id":"boolean"}}}`
	r := newRig(t, dir, all, first{4, 1}, repository.Data{Preprocessing: []byte(about)}).run()
	none := float32(math.NaN())
	r.ask("a", 10, 1, 365, 1, 20, none, none, 0)
	r.label("a/0,dear\n", 0, 0, 0, 1)
	r.label("a/0,11\na/1,17\n", 2, 0, 0, 0)
	table := must(parquet.Open(filepath.Join(dir, "m", "labelled")))
	got := fmt.Sprintf("%v %v %q %q", table.Names(), must(table.Numbers("size", "_id", "price")).Values, texts(table, "town", "", "Rome"), texts(table, "day", "", "1971-01-01"))
	if want := `[size town day _id price] [10 1 11 20 0 17] ["Rome" ""] ["1971-01-01" ""]`; got != want {
		t.Errorf("labelled: %s, want %s", got, want)
	}
	if mean := r.metric("gorun_live_error"); mean != 2 {
		t.Errorf("live error %v, want 2", mean)
	}
}

func TestTextsStayTextsAndShadowsAreNotKept(t *testing.T) {
	dir := t.TempDir()
	r := newRig(t, dir, all, first{2, 2}, pets).run()
	a := r.version.Answer(t.Context(), []serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{1, 2}, Data: make([]byte, 8)}})
	a.ID, a.Asked = "a", []serving.Tensor{{Name: "x", Type: serving.BYTES, Shape: []int{1}, Data: serving.AppendString(nil, "it purrs")}}
	r.Saw(a)
	a.ID, a.Shadow = "shadow", true
	r.Saw(a)
	r.label("a,cat\nshadow,cat\n", 1, 1, 0, 0)
	if got := texts(must(parquet.Open(filepath.Join(dir, "m", "labelled"))), "x"); !slices.Equal(got, []string{"it purrs"}) {
		t.Errorf("labelled: %q", got)
	}
}

func TestRowsAreWrittenInAMinuteAndRemovedWhenOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		r := newRig(t, dir, all, first{2, 2}, pets).run()
		after := func(d time.Duration, want int) {
			t.Helper()
			<-time.After(d)
			synctest.Wait()
			if len(files(dir)) != want {
				t.Fatalf("%d files, want %d", len(files(dir)), want)
			}
		}
		r.ask("a", 1, 0, 0, 1)
		after(time.Minute, 1)
		r.label("a/0,cat\n", 1, 0, 0, 0)
		after(58*time.Minute, 3)
		after(2*time.Minute, 0)
		r.label("a/1,cat\n", 0, 1, 0, 0)
	})
}

func TestTheOldestRowsMakeRoomAndLabelledOnesStay(t *testing.T) {
	dir := t.TempDir()
	r := newRig(t, dir, Options{Share: 1, For: time.Hour, Bytes: 40 << 10}, first{2, 2}, pets).run()
	r.ask("precious", 1, 0)
	r.label("precious,cat\n", 1, 0, 0, 0)
	for i := range 12 {
		r.ask(fmt.Sprint(i), make([]float32, 2*64)...)
	}
	r.label("0/0,cat\n11/0,cat\n", 1, 1, 0, 0)
	r.stop()
	if bytes := r.metric("gorun_kept_bytes"); bytes > 40<<10 || bytes < 20<<10 || len(r.folder.index) > 4*64 {
		t.Errorf("%v bytes and %d ids are kept, want up to 40 KiB", bytes, len(r.folder.index))
	}
	if n := must(must(parquet.Open(filepath.Join(dir, "m", "labelled"))).Numbers("x")).Len(); n != 2 {
		t.Errorf("%d labelled rows, want 2", n)
	}
}

func TestNoRequestWaitsOrFailsForTheDisk(t *testing.T) {
	dir := t.TempDir()
	obstacle := filepath.Join(dir, "m")
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig(t, dir, all, first{2, 2}, pets)
	for range queueRequests + 5 { // nobody writes yet
		r.ask("a", 1, 0)
	}
	if n := r.metric("gorun_kept_dropped_rows_total"); n != 5 {
		t.Errorf("%v rows dropped, want 5", n)
	}
	r.run().label("a,cat\n", 0, 1, 0, 0)
	r.ask("b", 1, 0)
	r.label("b,cat\n", 0, 1, 0, 0)
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	r.ask("c", 1, 0)
	r.stop()
	if n := r.metric("gorun_kept_dropped_rows_total"); n != queueRequests+6 || len(r.said) != 2 || r.said[1] != "the prediction log is being written again" || r.queued.Load() != 0 {
		t.Errorf("%v rows dropped, %d bytes queued, and it said %q", n, r.queued.Load(), r.said)
	}
}

func TestAShareOfTheRequestsIsKept(t *testing.T) {
	r := newRig(t, t.TempDir(), Options{Share: 0.25, For: time.Hour, Bytes: 1 << 30}, first{2, 2}, pets)
	for range 4000 {
		r.ask("a", 1, 0)
	}
	if n := len(r.queue); n < 800 || n > 1200 { // seven deviations
		t.Errorf("%d of 4,000 requests are kept, want a quarter", n)
	}
}

func TestBadLabelsAreRefused(t *testing.T) {
	r := newRig(t, t.TempDir(), all, first{2, 2}, pets)
	for body, want := range map[string]string{
		`{"labels":[]}`:                       `want {"labels"`,
		`{"labels":[{"label":1}]}`:            "label 1 has no id",
		`{"labels":[{"id":"a","label":[1]}]}`: "must not be a list",
		"a,cat\nb,dog\n":                      "header line with the columns id and label",
		"id,label\n":                          "has no labels",
	} {
		_, err := r.Label(t.Context(), "m", []byte(body), body[0] != '{')
		if !errors.As(err, new(*serving.BadRequest)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", body, err, want)
		}
	}
}

func FuzzLabels(f *testing.F) {
	f.Add([]byte(`{"labels":[{"id":7,"label":true},{"id":"a","label":null}]}`))
	f.Add([]byte("label;ID\r\ncat;\"a\"\r\n"))
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, parse := range []func([]byte) ([]label, error){parseJSON, parseCSV} {
			if labels, err := parse(body); err == nil && (len(labels) == 0 || slices.ContainsFunc(labels, func(l label) bool { return l.id == "" })) {
				t.Errorf("%q is taken as %q", body, labels)
			}
		}
	})
}

// constant declares an output of two rows, whatever the number of input rows.
type constant struct{ first }

func (constant) Outputs() []serving.Spec {
	return []serving.Spec{{Name: "y", Type: serving.FP32, Shape: []int{2, 1}}}
}

func TestAnOutputWithoutABatchDimensionIsNotLogged(t *testing.T) {
	r := newRig(t, t.TempDir(), all, first{1, 1}, repository.Data{})
	r.version = &repository.Version{Model: "m", Number: 4, Queue: queue.New([]serving.Model{constant{first{1, 1}}}, 8, 8, nil)}
	r.ask("a", 1, 2)
	if n := r.metric("gorun_kept_dropped_rows_total"); n != 2 {
		t.Errorf("%v rows dropped, want 2", n)
	}
}
