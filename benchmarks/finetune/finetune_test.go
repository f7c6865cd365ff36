package main

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// gorun is the launcher, which TestMain builds.
var gorun string

// TestMain also makes this program a rank of the job that a test measures.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "rank" {
		main()
		return
	}
	dir, err := os.MkdirTemp("", "finetune-test-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	gorun = filepath.Join(dir, "gorun")
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", gorun, "../../launcher/gorun")
	build.Env, build.Stderr = append(os.Environ(), "CGO_ENABLED=0"), os.Stderr
	if err := build.Run(); err != nil {
		panic(err)
	}
	m.Run()
}

// TestTinyClassifier also runs the peer, if GORUN_TEST_PYTHON names a Python with transformers.
func TestTinyClassifier(t *testing.T) {
	dir := t.TempDir()
	b := bench{
		gorun: gorun, python: os.Getenv("GORUN_TEST_PYTHON"), model: filepath.Join(dir, "tiny"), data: filepath.Join(dir, "data.csv"),
		length: 8, batch: 2, steps: 4, test: 5, rounds: 2,
	}.withDefaults()
	if err := errors.Join(
		os.CopyFS(b.model, os.DirFS("../../internal/compute/family/testdata/distilbert")),
		os.CopyFS(b.model, os.DirFS("../../examples/sentiment/testdata")),
		os.WriteFile(b.data, []byte("sentence,label\n"+strings.Repeat("a good film,yes\nbad,no\n", 10)), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	results, err := b.run(t.Context(), io.Discard, io.Discard)
	if err != nil || len(results) < 2 {
		t.Fatalf("%d results, %v", len(results), err)
	}
	for _, r := range results {
		if len(r.Losses) != b.steps || r.Accuracy == nil || *r.Accuracy != *results[0].Accuracy {
			t.Fatalf("%+v, want %d losses and the accuracy of the first run", r, b.steps)
		}
		for i, loss := range r.Losses {
			if want := results[0].Losses[i]; loss <= 0 || !approx.Equal(loss, want, 2e-4) {
				t.Errorf("%s, step %d: loss %v, and %v in the first run", r.Trainer, i+1, loss, want)
			}
		}
	}
	var svg strings.Builder
	if err := draw(&svg, results); err != nil || !strings.Contains(svg.String(), "tiny, all weights") {
		t.Errorf("the plot: %v", err)
	}
}

func TestCostOfAKill(t *testing.T) {
	seen := &trial{killed: 9.5}
	for _, r := range [][4]float64{ // generation, size, began, ended
		{1, 2, 0, 4},
		{1, 2, 4, 7},
		{1, 2, 7, 8},
		{1, 2, 8, 9},
		{2, 1, 9.75, 12},
		{3, 2, 12.5, 13.5},
	} {
		one := record{Generation: uint64(r[0]), Size: int(r[1]), Began: r[2], Ended: r[3]}
		seen.records = append(seen.records, one, record{Rank: 1})
	}
	r := result{Ranks: 2}.measured(seen)
	if k := r.Kill; r.Step != 1 || k.Resumed != 0.25 || *k.Whole != 3 || k.Lost != 2.5 {
		t.Errorf("step %v, %+v, whole after %v; want 1, resumed 0.25, lost 2.5, whole 3", r.Step, *k, *k.Whole)
	}
}

func TestMemoryIsRead(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("memory is measured on Linux only")
	}
	seen := &trial{records: []record{{PID: os.Getpid(), Step: warm - 1}}}
	seen.watch(0)
	if seen.rss < 1e6 || seen.pss < 1e5 {
		t.Errorf("RSS %d, PSS %d", seen.rss, seen.pss)
	}
}

func TestPadding(t *testing.T) {
	for _, name := range []string{"llama", "distilbert"} {
		b := bench{model: "../../internal/compute/family/testdata/" + name, loras: "2,0", length: 8, steps: 3}
		var out strings.Builder
		if err := b.padding(t.Context(), "2,8,5", &out); err != nil || strings.Count(out.String(), `"rows":[2,8,5]`) != 4 {
			t.Errorf("%s: %v, and the output %s: want 4 results", name, err, &out)
		}
		if err := b.padding(t.Context(), "2,9", &out); err == nil || !strings.Contains(err.Error(), "from 1 to 8") {
			t.Errorf("%s: a row that is too long gives %v", name, err)
		}
		if err := b.padding(t.Context(), "2,3", &out); err == nil || !strings.Contains(err.Error(), "a multiple of 2") {
			t.Errorf("%s: rows without an equal baseline give %v", name, err)
		}
	}
}

func TestPaddingComparesEqualWork(t *testing.T) {
	file, err := pretrained.Open("../../internal/compute/family/testdata/llama")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	padded, unpadded, err := withAndWithoutPadding(file, 2, 8, []int{2, 8, 5})
	if err != nil {
		t.Fatal(err)
	}
	for m, want := range map[*model.Model]string{padded: "xx...... xxxxxxxx xxxxx...", unpadded: "xxxxx xxxxx xxxxx"} {
		for i, blank := range []int{file.Family().Pad, -1} { // the tokens, then the targets
			input := m.Inputs()[i]
			if got := drawRows(kernels.As[float32](input.Data), 3, float32(blank)); got != want {
				t.Errorf("input %d has the rows %s, want %s", i, got, want)
			}
		}
	}
}

// drawRows draws a dot for each value that equals blank, an x for any other, and a space between rows.
func drawRows(values []float32, rows int, blank float32) string {
	var all []string
	for row := range slices.Chunk(values, len(values)/rows) {
		marks := []byte(strings.Repeat("x", len(row)))
		for i, v := range row {
			if v == blank {
				marks[i] = '.'
			}
		}
		all = append(all, string(marks))
	}
	return strings.Join(all, " ")
}

func TestPaddingFigures(t *testing.T) {
	warmUp := slices.Repeat([]float64{100}, warm)
	var r paddingResult
	r.summarize(slices.Concat(warmUp, []float64{9, 2, 3}), slices.Concat(warmUp, []float64{1, 7, 2}))
	if r.Padded != 3 || r.Real != 2 || r.Ratio != 1.5 {
		t.Errorf("%+v, want 3 s with padding, 2 s without, and a ratio of 1.5", r)
	}
}
