package model

import (
	"encoding/csv"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// The tests in this file compare the memory estimates of gorun plan with the results of benchmarks/parallel. Their
// networks, batch sizes and optimizer (Adam) are those of the benchmark.

const mib = 1 << 20

// results returns the rows of a benchmark's table, without the header.
func results(t *testing.T, part string) [][]string {
	t.Helper()
	f, err := os.Open("../../benchmarks/results/parallel-" + part + ".csv")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	rows, err := csv.NewReader(f).ReadAll()
	if err != nil || len(rows) < 2 {
		t.Fatalf("%s has %d rows: %v", f.Name(), len(rows), err)
	}
	return rows[1:]
}

func cell(t *testing.T, text string) float64 {
	t.Helper()
	x, err := strconv.ParseFloat(text, 64)
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// estimate returns the memory of the largest rank of a job on one host, and the lower bound for an average rank.
func estimate(t *testing.T, net nn.Net, batch, ranks int, own sizing.Division) (rank sizing.Memory, least float64) {
	t.Helper()
	m, err := Of(net)
	if err != nil {
		t.Fatal(err)
	}
	own.Split, own.Stages = max(own.Split, 1), max(own.Stages, 1)
	d := sizing.Description{Batch: batch, Own: own, Moments: 2, Divisible: true, ShardableModel: true, Shareable: true}
	for _, table := range m.DividedTables() {
		d.Tables += float64(table.Rows * table.Width)
	}
	if err := m.Describe(sizing.Request{Ranks: 1, OnHost: 1}, &d); err != nil {
		t.Fatal(err)
	}
	rank, host, known := sizing.Needs(&d, sizing.Cluster{Hosts: []sizing.Host{{Ranks: ranks, Cores: ranks, Memory: 1 << 40}}})
	if !known {
		t.Fatalf("no estimate for %+v on %d ranks", own, ranks)
	}
	return rank, float64(host) / float64(ranks)
}

func benchmarkGPT(width, places int) nn.Net {
	return nn.Net{Input: nn.Shape{places}, Layer: nn.GPT{Vocabulary: 256, Width: width, Heads: 8, Blocks: 8}, Loss: nn.CrossEntropy{}}
}

// checkEstimate fails the test if an estimate is off by more than the fraction tolerance, or if the lower bound exceeds
// the measurement. All sizes are in bytes.
func checkEstimate(t *testing.T, row []string, estimate int64, least, measured, tolerance float64) {
	t.Helper()
	text := fmt.Sprintf("%v: estimated %d MiB and at least %.0f MiB, measured %.0f MiB", row, estimate/mib, least/mib, measured/mib)
	if !approx.Equal(float64(estimate), measured, tolerance*measured) || !(least <= measured) {
		t.Error(text)
	} else {
		t.Log(text)
	}
}

func TestMeasuredMemoryOfLayouts(t *testing.T) {
	for _, row := range results(t, "memory") {
		var replicas int
		own := sizing.Division{ShardOptimizer: strings.HasSuffix(row[0], "ShardOptimizer")}
		if _, err := fmt.Sscanf(row[0], "%d×%d×%d", &replicas, &own.Split, &own.Stages); err != nil {
			t.Fatal(err)
		}
		rank, least := estimate(t, benchmarkGPT(768, 32), 4, replicas*own.Split*own.Stages, own)
		checkEstimate(t, row, rank.Total, least, cell(t, row[1])*mib, 0.1)
	}
}

// The benchmark measures the proportional set size after the last step. That excludes the initial values, and divides
// the executable among the ranks.
func TestMeasuredMemoryOfShardParameters(t *testing.T) {
	for _, row := range results(t, "sharded") {
		sharded, measured := row[1] == "sharded", cell(t, row[2])*mib
		rank, least := estimate(t, benchmarkGPT(384, 16), 8, int(cell(t, row[0])), sizing.Division{ShardParameters: sharded})
		checkEstimate(t, row, rank.Total-rank.Startup, least, measured, 0.3)
	}
}

func TestMeasuredMemoryOfShareState(t *testing.T) {
	const width, ranks = 1024, 4
	var layers nn.Sequential
	for range 8 {
		layers = append(layers, nn.Linear{Out: width}, nn.ReLU{})
	}
	rank, least := estimate(t, nn.Net{Input: nn.Shape{width}, Layer: layers, Loss: nn.SquaredError{}}, 16, ranks, sizing.Division{ShareState: true})
	row := results(t, "host")[1]
	measured := (cell(t, row[2]) + cell(t, row[3]) + cell(t, row[4])) * 1e6 / ranks // without mapped files
	checkEstimate(t, row, rank.Parameters+rank.Optimizer+rank.Gradients+rank.Activations, least, measured, 0.1)
}

func TestMeasuredMemoryOfTables(t *testing.T) {
	for _, row := range results(t, "tables") {
		rank, least := estimate(t, nn.Net{Input: nn.Shape{256}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
			nn.Embedding{Vocabulary: int(cell(t, row[1])), Width: 16, Sparse: true, Divided: row[0] == "Divided"},
			nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Sum{Axes: op.DimsOf(1)}, x) }),
			nn.Linear{Out: 32},
			nn.ReLU{},
			nn.Linear{Out: 2},
		}}, 64, 2, sizing.Division{})
		checkEstimate(t, row, rank.Parameters+rank.Optimizer+rank.Activations+rank.Buffers, least, cell(t, row[3])*1e6, 0.1) // the heap
	}
}
