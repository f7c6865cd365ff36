package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/cluster"
	"github.com/gorun-ml/gorun/learn/factors"
	"github.com/gorun-ml/gorun/learn/linear"
	"github.com/gorun-ml/gorun/learn/neighbours"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/learn/trees"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
)

// model is the interface that all kinds of model implement.
type model interface{ ONNX() (*onnx.Model, error) }

// scorer is implemented by every kind of model except nearest neighbors.
type scorer interface {
	Predict(b table.Block, scores []float32)
	Outputs() int
}

// rank runs one rank of a gorun job that fits the model described in the JSON file at path. Times are measured from
// when the rank first joined the job, so they include any recovery from a failure.
func rank(ctx context.Context, path string) error {
	var t task
	if err := readJSON(path, &t); err != nil {
		return err
	}
	var began, read spent
	return worker.Run(ctx, nil, func(_ context.Context, s *worker.Session) error {
		if s.Generation() == 1 && s.Rank() == s.Size()-1 {
			if err := writeJSON(filepath.Join(t.Folder, victimFile), os.Getpid()); err != nil {
				return err
			}
		}
		if err := mark(s, &began); err != nil {
			return err
		}
		o := table.Options{Target: "target"}
		rows, err := table.Open(s, o, t.Train)
		if err != nil {
			return err
		}
		defer rows.Close()
		if _, err := rows.Share(s); err != nil {
			return err
		}
		if err := mark(s, &read); err != nil {
			return err
		}
		if t.Kind == "read" {
			m, err := totalUsage(s, began, read)
			if err != nil || s.Rank() != 0 {
				return err
			}
			return writeJSON(filepath.Join(t.Folder, resultFile), m)
		}
		learnt, err := fit(s, rows, t)
		if err != nil {
			return err
		}
		m, err := totalUsage(s, began, read)
		if err != nil {
			return err
		}
		o.Like = rows
		test := rows
		if t.Test != t.Train {
			if test, err = table.Open(s, o, t.Test); err != nil {
				return err
			}
			defer test.Close()
		}
		return writeResults(s, t, learnt, test, m)
	})
}

func fit(s *worker.Session, rows *table.Table, t task) (model, error) {
	switch t.Kind {
	case "trees":
		return trees.Fit(s, rows, trees.Options{Trees: t.Trees, Depth: t.Depth, Rate: t.Rate, Bins: t.Bins})
	case "linear":
		return linear.Fit(s, rows, linear.Options{L2: t.L2, Iterations: t.Iterations})
	case "kmeans":
		return cluster.Fit(s, rows, cluster.Options{K: t.K, Iterations: t.Iterations})
	case "pca":
		return factors.Fit(s, rows, factors.Options{Components: t.K})
	}
	return neighbours.Fit(s, rows, neighbours.Options{Links: t.Links, BuildEffort: t.Effort, K: nearest})
}

// mark waits for all ranks. It then stores the wall-clock time and this rank's CPU time in *at, unless *at is
// already set.
func mark(s *worker.Session, at *spent) error {
	if err := s.AllSum(kernels.Of([]float64{0})); err != nil || at[0] != 0 {
		return err
	}
	var used syscall.Rusage
	err := syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	*at = spent{float64(time.Now().UnixMicro()) / 1e6, float64(used.Utime.Nano()+used.Stime.Nano()) / 1e9}
	return err
}

// totalUsage returns the time and memory that the ranks have used so far. The arguments began and read are the
// times before and after the data was read. CPU time and memory are summed over the ranks, excluding any that was
// killed.
func totalUsage(s *worker.Session, began, read spent) (measured, error) {
	var now spent
	if err := mark(s, &now); err != nil {
		return measured{}, err
	}
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	status, _ := os.ReadFile("/proc/self/status") // only Linux has it
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes float64
	_, _ = fmt.Sscan(peak, &kilobytes)
	all := []float64{read[1] - began[1], now[1] - read[1], 1024 * kilobytes, float64(memory.Sys)}
	err := s.AllSum(kernels.Of(all))
	return measured{Read: spent{read[0] - began[0], all[0]}, Fit: spent{now[0] - read[0], all[1]}, Resident: all[2], Heap: all[3]}, err
}

// writeResults writes the predictions for the test set and the result file.
func writeResults(s *worker.Session, t task, learnt model, test *table.Table, m measured) error {
	blocks, err := test.Share(s)
	if err != nil {
		return err
	}
	if graph, ok := learnt.(*neighbours.Model); ok {
		m.Searches, err = searchAll(s, graph, test, blocks, t.Breadths)
	} else {
		err = score(learnt.(scorer), blocks, t.Scores)
	}
	if err != nil || s.Rank() != 0 {
		return err
	}
	if t.Kind != "neighbours" { // that model is as large as its table
		graph, err := learnt.ONNX()
		if err != nil {
			return err
		}
		file, err := graph.Marshal()
		if err != nil {
			return err
		}
		m.Model = fmt.Sprintf("%x", sha256.Sum256(file))
	}
	return writeJSON(filepath.Join(t.Folder, resultFile), m)
}

// score writes the model's predictions for this rank's rows to their offsets in the file at path, which all ranks
// share.
func score(m scorer, blocks []table.Block, path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	for _, b := range blocks {
		if err == nil {
			scores := make([]float32, b.Rows*m.Outputs())
			m.Predict(b, scores)
			_, err = f.WriteAt(kernels.Of(scores).Bytes, 4*int64(b.First)*int64(m.Outputs()))
		}
	}
	return errors.Join(err, f.Close())
}

// searchAll makes rank 0 search for the neighbors of every test row.
func searchAll(s *worker.Session, m *neighbours.Model, test *table.Table, blocks []table.Block, breadths []int) (all []search, err error) {
	width := len(test.Columns())
	queries := make([]float32, test.Rows()*width)
	for _, b := range blocks {
		copy(queries[b.First*width:], b.Dense)
	}
	if err := s.AllSum(kernels.Of(queries)); err != nil || s.Rank() != 0 {
		return nil, err
	}
	searcher := m.Searcher()
	for _, searcher.Effort = range breadths {
		one, began := search{Breadth: searcher.Effort}, time.Now()
		for i := range test.Rows() {
			found, err := searcher.Search(queries[i*width:][:width])
			if err != nil {
				return nil, err
			}
			for _, n := range found {
				one.Found = append(one.Found, n.Row)
			}
		}
		one.Seconds = time.Since(began).Seconds()
		all = append(all, one)
	}
	return all, nil
}
