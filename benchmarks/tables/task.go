package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// task is what is learnt, from what. gorun's ranks and the peers read the same.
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
	Effort     int     `json:"effort"` // and its ef while it is built
	Breadths   []int   `json:"breadths"`

	Threads int    `json:"threads"`
	Train   string `json:"train"`
	Test    string `json:"test"`
	Scores  string `json:"scores"` // file for gorun's raw scores of the test, float32
	Folder  string `json:"folder"` // for what else its ranks leave
}

// measured is what a run has taken and found.
type measured struct {
	Version  string   `json:"version"`
	Read     spent    `json:"read"`
	Fit      spent    `json:"fit"`
	Quality  float64  `json:"quality"`
	Searches []search `json:"searches"`
	// Of gorun alone:
	Resident float64 `json:"resident"` // most bytes of all ranks, with the mapped table
	Heap     float64 `json:"heap"`     // bytes that their Go has taken from the system
	Model    string  `json:"model"`    // digest
}

// spent is seconds on the clock, and of all processors.
type spent [2]float64

// search is the neighbours of all rows of the test.
type search struct {
	Breadth int     `json:"breadth"`
	Seconds float64 `json:"seconds"`
	Found   []int   `json:"found"` // nearest for each row
}

// nearest is how many neighbours are asked for.
const nearest = 10

// Rows of the tables.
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

// prepare makes a task's files. Trees and neighbours are tested on other rows; the others are
// judged by what they minimise.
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

// file has a table made where it isn't there, and reads it once, so that nobody waits for the disk.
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
