package main

import (
	"encoding/csv"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

func TestAPauseIsWhatNewGenerationsCost(t *testing.T) {
	steps := []step{{1, 1}, {1.1, 1}, {1.2, 1}, {1.6, 2}, {1.7, 2}, {1.9, 3}}
	if pause, err := pauseOf(steps); err != nil || !approx.Equal(pause, 0.4, 1e-9) {
		t.Errorf("a pause of %v s, %v: want 0.4", pause, err)
	}
	if _, err := pauseOf(steps[:3]); err == nil {
		t.Error("a job that lost no rank has a pause")
	}
}

func TestRecallCountsWithinEachQuery(t *testing.T) {
	truth, found := make([]int, 2*nearest), make([]int, 2*nearest)
	for i := range truth {
		truth[i], found[i] = i, nearest-1-i%nearest
	}
	if got := recall(found, truth); got != 0.5 {
		t.Errorf("a recall of %v, want 0.5", got)
	}
}

func TestEveryPartIsKeptAndDrawn(t *testing.T) {
	b := bench{results: t.TempDir(), parts: partNames(), out: io.Discard}
	for _, p := range parts {
		for i, one := range p.tasks {
			one.Threads = 2
			for _, tool := range append([]string{ours}, p.peers...) {
				b.add(row{part: p.name, tool: tool, task: one, rate: 100, measured: measured{Fit: spent{1, float64(i + 1)}, Quality: 0.5}})
			}
		}
	}
	if err := b.keep(); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(filepath.Join(b.results, "tables.csv"))
	if lines, err := csv.NewReader(strings.NewReader(string(text))).ReadAll(); err != nil || len(lines) != len(b.rows)+1 {
		t.Errorf("%d lines for %d runs: %v", len(lines), len(b.rows), err)
	}
	svg, _ := os.ReadFile(filepath.Join(b.results, "tables.svg"))
	for _, name := range []string{"lightgbm", "scikit-learn", "spark", "hnswlib", "more rows"} {
		if !strings.Contains(string(svg), name) {
			t.Errorf("the plot doesn't have %s", name)
		}
	}
}
