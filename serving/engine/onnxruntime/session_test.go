//go:build (gpu || onnxruntime) && linux && (amd64 || arm64)

package onnxruntime

import (
	"bytes"
	"encoding/binary"
	"flag"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// scripts/interop/onnxruntime has it.
var library = flag.String("library", "", "test with the ONNX Runtime in `FILE`")

func real(t *testing.T) *Library {
	t.Helper()
	if *library == "" {
		t.Skip("no ONNX Runtime: scripts/interop/onnxruntime fetches one, -library names another")
	}
	l, err := Open(*library, 1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// model adds, for each row, the number that stands at a place in a table to its other input, and
// repeats the places.
func model(add string) []byte {
	open := func(more ...int) []onnx.Dim {
		shape := []onnx.Dim{{Name: "rows"}}
		for _, d := range more {
			shape = append(shape, onnx.Dim{Size: d})
		}
		return shape
	}
	m := &onnx.Model{
		Name:    "m",
		Inputs:  []onnx.Value{{Name: "at", Type: onnx.Int64, Shape: open(2)}, {Name: "x", Type: onnx.Float32, Shape: open(2)}},
		Outputs: []onnx.Value{{Name: "sum", Type: onnx.Float32, Shape: open(2)}, {Name: "same", Type: onnx.Int64, Shape: open(2)}},
		Tensors: []onnx.Tensor{{Name: "table", Type: onnx.Float32, Shape: []int{3}, Data: floats(10, 20, 30)}},
		Nodes: []onnx.Node{
			{Op: "Gather", Name: "gather", In: []string{"table", "at"}, Out: []string{"found"}},
			{Op: add, Name: "add", In: []string{"found", "x"}, Out: []string{"sum"}},
			{Op: "Identity", Name: "repeat", In: []string{"at"}, Out: []string{"same"}},
		},
	}
	file, err := m.Marshal()
	if err != nil {
		panic(err)
	}
	return file
}

var floats = numeric.Encode[float32]

// TestManyAskOneSession has inputs lie at odd addresses, as they do in requests.
func TestManyAskOneSession(t *testing.T) {
	e, err := real(t).Load(model("Add"))
	if err != nil {
		t.Fatal(err)
	}
	var asking sync.WaitGroup
	for n := range 8 {
		own := e.Clone()
		asking.Go(func() {
			for rows := 1; rows < 200; rows++ {
				at, x := make([]byte, 1, 1+16*rows), make([]byte, 1, 1+8*rows)
				for i := range 2 * rows {
					at = binary.LittleEndian.AppendUint64(at, uint64((i+n)%3))
					x = append(x, floats(float32(i))...)
				}
				out, err := own.Run([]serving.Tensor{
					{Name: "at", Type: serving.INT64, Shape: []int{rows, 2}, Data: at[1:]},
					{Name: "x", Type: serving.FP32, Shape: []int{rows, 2}, Data: x[1:]},
				})
				if err != nil {
					t.Error(err)
					return
				}
				for i := range 2 * rows {
					want := float32(10*((i+n)%3+1) + i)
					if got := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data[4*i:])); got != want {
						t.Errorf("%d rows: sum[%d] = %v, want %v", rows, i, got, want)
						return
					}
				}
				if string(out[1].Data) != string(at[1:]) {
					t.Errorf("%d rows: the places came back as others", rows)
				}
			}
		})
	}
	asking.Wait()
	for range 2 { // a queue closes the session of each worker
		e.(*Session).Close()
	}
}

// Exporters write one row down unless they are told otherwise.
func TestAModelOfOneRowTakesAny(t *testing.T) {
	one := []onnx.Dim{{Size: 1}, {Size: 2}}
	m := &onnx.Model{
		Name:    "m",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: one}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: one}},
		Nodes:   []onnx.Node{{Op: "Neg", Name: "neg", In: []string{"x"}, Out: []string{"y"}}},
	}
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	e, err := real(t).Load(file)
	if err != nil {
		t.Fatal(err)
	}
	defer e.(*Session).Close()
	for rows := 1; rows < 4; rows++ {
		x, want := []float32{1, 2, 3, 4, 5, 6}[:2*rows], []float32{-1, -2, -3, -4, -5, -6}[:2*rows]
		out, err := e.Run([]serving.Tensor{{Name: "x", Type: serving.FP32, Shape: []int{rows, 2}, Data: floats(x...)}})
		if err != nil || !bytes.Equal(out[0].Data, floats(want...)) || !slices.Equal(out[0].Shape, []int{rows, 2}) {
			t.Errorf("%d rows: %v, %v", rows, out, err)
		}
	}
}

func TestWhatTheLibraryRefusesIsSaid(t *testing.T) {
	l := real(t)
	if _, err := l.Load(model("Unheard")); err == nil || !strings.Contains(err.Error(), "Unheard") {
		t.Errorf("an unknown operator: %v", err)
	}
	e, err := l.Load(model("Add"))
	if err != nil {
		t.Fatal(err)
	}
	defer e.(*Session).Close()
	_, err = e.Run([]serving.Tensor{
		{Name: "at", Type: serving.INT64, Shape: []int{1, 2}, Data: binary.LittleEndian.AppendUint64(make([]byte, 8), 7)},
		{Name: "x", Type: serving.FP32, Shape: []int{1, 2}, Data: make([]byte, 8)},
	})
	if err == nil || !strings.Contains(err.Error(), "out of") || strings.Contains(err.Error(), "\n") {
		t.Errorf("a place beyond the table: %v", err)
	}
	if _, err := open(*library, 1, 1000); err == nil || !strings.HasPrefix(err.Error(), "ONNX Runtime "+l.Version+" is too old") {
		t.Errorf("a table of functions that it doesn't have: %v", err)
	}
}

func TestWrongLibrariesAreNamed(t *testing.T) {
	text := filepath.Join(t.TempDir(), "text.so")
	if err := os.WriteFile(text, []byte("no library"), 0o644); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		text:           text + ": file too short",
		text + ".gone": text + ".gone: cannot open shared object file",
		"libm.so.6":    "libm.so.6 is not ONNX Runtime: it has no OrtGetApiBase",
	} {
		if _, err := Open(file, 1); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

var _ engine.Opener = (*Library)(nil).Load
