//go:build unix

package engine

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gorun-ml/gorun/internal/formats/onnxbuild"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// widening repeats each of x's elements width times, negates them depth times, and returns each row's maximum.
func widening(width, depth int) *onnx.Model {
	m := &onnx.Model{
		Inputs: []onnx.Value{floatInput("x", 1, 0)}, Outputs: []onnx.Value{floatInput("y")},
		Tensors: []onnx.Tensor{floatConstant("ones", []int{width, 1}, slices.Repeat([]float32{1}, width)...), floatConstant("minus", nil, -1)},
	}
	b := onnxbuild.Into(&m.Nodes)
	x := b.Add("Mul", "wide", []string{"x", "ones"})
	for i := range depth {
		x = b.Add("Mul", "negated"+strconv.Itoa(i), []string{x, "minus"})
	}
	b.Add("ReduceMax", "y", []string{x}, onnx.Attribute{Name: "axes", Value: []int64{1, 2}})
	return m
}

func checkMaxima(t *testing.T, e *Engine, rows, length int) {
	t.Helper()
	x := randomInput(rand.New(rand.NewPCG(1, 2)), "x", rows, 1, length)
	var want []float32
	for row := range slices.Chunk(floatsOf(x), length) {
		want = append(want, slices.Max(row))
	}
	if got := mustRun(t, e, x); !slices.Equal(got, want) {
		t.Errorf("%d rows of %d: %v, want %v", rows, length, got, want)
	}
}

func TestOnlyLiveResultsCountAsMemory(t *testing.T) {
	checkMaxima(t, mustLoad(t, widening(1024, 600)), 1, 256) // 600 results of 1 MiB
}

func TestBatchesOfAnySizeGiveEachRowItsAnswer(t *testing.T) {
	e := mustLoad(t, widening(64, 0))
	for _, length := range []int{4, 2048} { // padded, and divided
		for rows := 1; rows < 12; rows++ {
			checkMaxima(t, e, rows, length)
		}
	}
}

func TestLengthsDoNotAccumulateConstants(t *testing.T) {
	const longest, width = 512, 1024
	m := &onnx.Model{
		Inputs: []onnx.Value{floatInput("x", 0, 1)}, Outputs: []onnx.Value{floatInput("y")},
		Tensors: []onnx.Tensor{
			floatConstant("positions", []int{longest, width}, make([]float32, longest*width)...),
			{Name: "0", Type: onnx.Int64, Shape: []int{1}, Data: whole64(0)},
			{Name: "1", Type: onnx.Int64, Shape: []int{1}, Data: whole64(1)},
		},
	}
	b := onnxbuild.Into(&m.Nodes)
	length := b.Add("Gather", "length", []string{b.Add("Shape", "shape", []string{"x"}), "1"})
	b.Add("Add", "y", []string{"x", b.Add("Slice", "used", []string{"positions", "0", length})})
	heap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	e, before := mustLoad(t, m), heap()
	for n := longest - 40; n < longest; n++ { // each takes a slice of 2 MiB
		mustRun(t, e, serving.Tensor{Name: "x", Type: serving.FP32, Shape: []int{1, n, 1}, Data: make([]byte, 4*n)})
	}
	if held := heap() - before; held > cacheBytes+4<<20 {
		t.Errorf("40 lengths hold %d bytes, want about %d", held, cacheBytes)
	}
	runtime.KeepAlive(e)
}

// The test runs in a process of its own, which has an rlimit and may crash.
func TestRunStaysWithinRlimit(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("rlimits are read from /proc")
	}
	if os.Getenv("GORUN_TEST_RLIMIT") == "" {
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GORUN_TEST_RLIMIT=1", "GOMAXPROCS=2")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	e := mustLoad(t, widening(4096, 0))
	statm, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		t.Fatal(err)
	}
	pages, _ := strconv.Atoi(strings.Fields(string(statm))[0])
	limit := uint64(pages*os.Getpagesize() + 200<<20)
	if err := unix.Setrlimit(unix.RLIMIT_AS, &unix.Rlimit{Cur: limit, Max: limit}); err != nil {
		t.Fatal(err)
	}
	checkMaxima(t, e, 17, 1000)                   // 16 MB per row
	for _, length := range []int{10000, 100000} { // one that only the free memory rules out, and one that the limit does
		_, err = e.Run([]serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{3, 1, length}, Data: make([]byte, 12*length)}})
		if !errors.As(err, new(*serving.BadRequest)) || !strings.Contains(err.Error(), "but ulimit -v leaves") {
			t.Errorf("rows of %d: %v, want a refusal that names the limit", length, err)
		}
	}
	checkMaxima(t, e, 2, 1000)
}
