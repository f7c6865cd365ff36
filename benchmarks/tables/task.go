package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// A task describes a model to fit and its data. gorun's ranks and the other libraries read the same task.
type task struct {
	Kind string `json:"kind"`
	Data string `json:"data"`
	Rows int    `json:"rows"`

	Trees      int     `json:"trees"`
	Depth      int     `json:"depth"`
	Rate       float64 `json:"rate"`
	Bins       int     `json:"bins"`
	L2         float64 `json:"l2"`
	Iterations int     `json:"iterations"`
	K          int     `json:"k"`      // clusters or components
	Links      int     `json:"links"`  // HNSW's M
	Effort     int     `json:"effort"` // HNSW's ef_construction
	Breadths   []int   `json:"breadths"`

	Threads int    `json:"threads"`
	Train   string `json:"train"`
	Test    string `json:"test"`
	Scores  string `json:"scores"` // file for gorun's raw float32 scores on the test set
	Folder  string `json:"folder"` // directory for the ranks' other output
}

// measured holds the cost and the results of a run.
type measured struct {
	Version  string   `json:"version"`
	Read     spent    `json:"read"`
	Fit      spent    `json:"fit"`
	Quality  float64  `json:"quality"`
	Searches []search `json:"searches"`
	// Only for gorun:
	Resident float64 `json:"resident"` // peak bytes, summed over the ranks, including the mapped table
	Heap     float64 `json:"heap"`     // bytes that the ranks' Go runtimes obtained from the OS
	Model    string  `json:"model"`    // digest
}

// spent holds wall-clock seconds and total CPU seconds.
type spent [2]float64

// A search holds the result of a nearest-neighbor search for all test rows at one search breadth (HNSW's ef): the
// neighbors found and the time taken.
type search struct {
	Breadth int     `json:"breadth"`
	Seconds float64 `json:"seconds"`
	Found   []int   `json:"found"` // nearest entries per row
}

// nearest is the number of neighbors per query.
const nearest = 10

// Row counts of the data sets.
const (
	fashionRows = 60_000
	flightsRows = 261_876
	million     = 1_000_000
)

func boosted(data string, rows, rounds int) task {
	return task{Kind: "trees", Data: data, Rows: rows, Trees: rounds, Depth: 6, Rate: 0.1, Bins: 256}
}

func logistic(data string, rows int, l2 float64) task {
	return task{Kind: "linear", Data: data, Rows: rows, L2: l2, Iterations: 300}
}

func clusters(data string, rows int) task {
	return task{Kind: "kmeans", Data: data, Rows: rows, K: 10, Iterations: 100}
}

func components(data string, rows, k int) task {
	return task{Kind: "pca", Data: data, Rows: rows, K: k}
}

// prepare creates a task's files. Trees and nearest neighbors are evaluated on held-out rows, and the other models
// by their training objective.
func (b *bench) prepare(t task) (_ task, err error) {
	tested := map[string]int{"trees": 200_000, "neighbours": 1000}[t.Kind]
	if b.short {
		t.Rows, tested, t.Trees = max(t.Rows/500, 500), min(tested, 200), min(t.Trees, 2)
		t.Iterations = min(t.Iterations, 20)
	}
	t.Threads = b.threads
	if t.Train, err = b.file(t.Data, false, t.Rows); err != nil {
		return t, err
	}
	t.Test = t.Train
	if tested > 0 {
		t.Test, err = b.file(t.Data, true, tested)
	}
	return t, err
}

// file returns the path of a data set's Parquet file, creating it if it is missing. It reads the file once, so that
// it is in the page cache for every tool.
func (b *bench) file(name string, test bool, rows int) (string, error) {
	path := filepath.Join(b.data, fmt.Sprintf("%s-%d.parquet", name, rows))
	if test {
		path = filepath.Join(b.data, fmt.Sprintf("%s-test-%d.parquet", name, rows))
	}
	if _, err := b.peers.ask("make", map[string]any{"name": name, "path": path, "test": test, "rows": rows}); err != nil {
		return "", err
	}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if _, err = io.Copy(io.Discard, f); err != nil {
		return "", err
	}
	return path, f.Sync()
}
