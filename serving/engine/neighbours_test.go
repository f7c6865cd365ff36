package engine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/nearest"
	"github.com/gorun-ml/gorun/internal/ml/hnsw"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// nearestIndex has 30 rows of 4 numbers, all of which a search sees.
func nearestIndex(t testing.TB, metric hnsw.Metric, ids onnx.Type) *nearest.Index {
	r, v := rand.New(rand.NewPCG(1, 2)), hnsw.Vectors{Metric: metric, Width: 4, Numbers: make([]float32, 30*4)}
	x := &nearest.Index{K: 3, Effort: 30}
	for row := range v.Rows() {
		for i := range v.Width {
			v.Row(row)[i] = float32(r.NormFloat64())
		}
		if err := metric.Prepare(v.Row(row)); err != nil {
			t.Fatal(err)
		}
		switch ids {
		case onnx.Int64:
			x.Numbers = append(x.Numbers, 1<<60+int64(row))
		case onnx.String:
			x.Names = append(x.Names, fmt.Sprint("n°", row))
		}
	}
	x.Graph = hnsw.New(v, 2, 0)
	for b := x.Graph.Builder(10, hnsw.Share{Size: 1, Err: t.Context().Err}); x.Graph.Inserted() < v.Rows(); b.Commit() {
		_, searching := b.Search()
		if _, err := b.Prune(); err != nil || searching != nil {
			t.Fatal(searching, err)
		}
	}
	return x
}

func nearestFile(t testing.TB, m *onnx.Model) []byte {
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func nearestQueries(x ...float32) []serving.Tensor {
	return []serving.Tensor{{Name: "input", Type: serving.FP32, Shape: []int{len(x) / 4, 4}, Data: kernels.Of(x).Bytes}}
}

func TestTheGraphOfNeighboursAnswersAsTheNodesDo(t *testing.T) {
	in := nearestQueries(1, 2, 3, 4, -1, 0, 0.5, 0, 0, 0, 0, 0)
	for _, metric := range []hnsw.Metric{hnsw.L2, hnsw.Cosine, hnsw.Dot} {
		for _, ids := range []onnx.Type{0, onnx.Int64, onnx.String} {
			m := nearestIndex(t, metric, ids).ONNX()
			exact, err := Load(m)
			fast, opening := Open(nearestFile(t, m))
			if _, slow := fast.(*Engine); err != nil || opening != nil || slow {
				t.Fatalf("%s, %v: opened as %T: %v, %v", metric, ids, fast, err, opening)
			}
			if !reflect.DeepEqual(fast.Inputs(), exact.Inputs()) || !reflect.DeepEqual(fast.Outputs(), exact.Outputs()) {
				t.Errorf("%s, %v: %v to %v, want %v to %v", metric, ids, fast.Inputs(), fast.Outputs(), exact.Inputs(), exact.Outputs())
			}
			want, err := exact.Run(in)
			got, running := fast.Clone().Run(in)
			if err != nil || running != nil || !reflect.DeepEqual(got[0], want[0]) {
				t.Fatalf("%s, %v: %v (%v), want %v (%v)", metric, ids, got, running, want, err)
			}
			distances := func(t serving.Tensor) []float32 {
				return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: t.Data})
			}
			for i, d := range distances(want[1]) {
				if is := distances(got[1])[i]; !approx.Equal(is, d, 1e-5) {
					t.Errorf("%s: distance %d is %g, want %g", metric, i, is, d)
				}
			}
			if _, err := fast.Run(nearestQueries(1, float32(math.NaN()), 3, 4)); !errors.As(err, new(*serving.BadRequest)) {
				t.Errorf("%s: a query with NaN: %v", metric, err)
			}
		}
	}
}

func TestChangedModelsOfNeighbours(t *testing.T) {
	for want, change := range map[string]func(m *onnx.Model){
		"":                 func(m *onnx.Model) { m.Nodes[len(m.Nodes)-1].Op = "Abs" },
		"is damaged":       func(m *onnx.Model) { copy(m.Tensor("hnsw.graph").Data[24:], bytes.Repeat([]byte{9}, 4)) },
		"want 1 to 10000":  func(m *onnx.Model) { m.Metadata[1].Value = "1000000000" },
		"don't fit each o": func(m *onnx.Model) { m.Tensor("k").Data[0] = 31 },
	} {
		m := nearestIndex(t, hnsw.Dot, 0).ONNX()
		change(m)
		e, err := Open(nearestFile(t, m))
		if _, byNodes := e.(*Engine); byNodes != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("opened as %T (%v), want an error with %q or else the nodes", e, err, want)
		}
	}
}

func FuzzNeighbours(f *testing.F) {
	f.Add(nearestFile(f, nearestIndex(f, hnsw.L2, onnx.String).ONNX()))
	f.Add(nearestFile(f, nearestIndex(f, hnsw.Cosine, onnx.Int64).ONNX()))
	f.Fuzz(func(t *testing.T, file []byte) {
		m, err := onnx.Parse(file)
		if err != nil {
			return
		}
		if x, _ := nearest.Read(m); x != nil {
			e := x.Engine()
			out, err := e.Run([]serving.Tensor{{Shape: []int{1}, Data: make([]byte, 4*e.Inputs()[0].Row())}})
			if err != nil {
				t.Fatal(err)
			}
			for i, s := range e.Outputs() {
				if err := s.Check(&out[i]); err != nil {
					t.Error(err)
				}
			}
		}
	})
}
