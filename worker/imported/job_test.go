package imported

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// TestMain makes this program a rank where a test starts it as one, with a file and a learning rate.
func TestMain(m *testing.M) {
	path := os.Getenv("GORUN_TEST_ONNX")
	if path == "" {
		os.Exit(m.Run())
	}
	worker.Main(func(ctx context.Context) error {
		losses, err := judge(ctx, path, must(strconv.ParseFloat(os.Getenv("GORUN_TEST_RATE"), 64)))
		for _, l := range losses {
			fmt.Println(l)
		}
		return err
	})
}

// places are those of a review, with padding.
const places = 8

// review is "the film was good" and the like in BERT's tokens, with its mask and types, and whether it is bad.
func review(sample int, in ...[]float32) error {
	things := []float32{2143, 2338, 2833, 2189}                        // film, book, food, music
	words := []float32{2204, 2919, 2307, 6659, 6919, 9643, 6581, 3532} // good, bad, great, terrible, …
	clear(in[0])
	copy(in[0], []float32{101, 1996, things[sample/8%4], 2001, words[sample%8], 102, 0, 0, 1, 1, 1, 1, 1, 1})
	in[1][0] = float32(sample % 2)
	return nil
}

// classifier is a BERT with a new head on its first place.
func classifier(path string) (nn.Net, error) {
	f, err := Options{Sizes: map[string]int{"sequence_length": places}}.Open(path)
	if err != nil {
		return nn.Net{}, err
	}
	first := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Slice{Axis: 1, End: 1, Step: 1}, x) })
	head := nn.Name("head", nn.Linear{Out: 2, Init: nn.Normal(0.02)})
	return nn.Net{Input: f.Input(), Layer: nn.Sequential{f.Layer(), first, nn.Flatten{}, head}, Loss: nn.CrossEntropy{}}, nil
}

// judge trains all of a classifier for 12 steps. A batch of 7 leaves the second of two ranks a row of padding.
func judge(ctx context.Context, path string, rate float64) (losses []float64, err error) {
	net, err := classifier(path)
	if err != nil {
		return nil, err
	}
	m, err := model.Of(net)
	if err != nil {
		return nil, err
	}
	state := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(rate)}
	err = worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 28, Batch: 7, Epochs: 3, Seed: 1}) {
			loss, err := s.Train(step, review)
			if err != nil {
				return err
			}
			losses = append(losses, loss)
		}
		return nil
	})
	return losses, err
}

// learnsAlike has one rank train a classifier, and two.
func learnsAlike(t *testing.T, path string, rate float64) {
	want, err := judge(t.Context(), path, rate)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("losses: %.3f", want)
	if !(want[len(want)-1] < want[0]/2) {
		t.Errorf("the loss falls from %g to %g only", want[0], want[len(want)-1])
	}
	port := strconv.Itoa(must(ports.Free("127.0.0.1", 1))[0])
	var ranks [2]*exec.Cmd
	var out, said [len(ranks)]bytes.Buffer
	for i := range ranks {
		ranks[i] = exec.CommandContext(t.Context(), os.Args[0])
		ranks[i].Env = append(os.Environ(), "GORUN_TEST_ONNX="+path, fmt.Sprint("GORUN_TEST_RATE=", rate),
			"RANK="+strconv.Itoa(i), "WORLD_SIZE=2", "MASTER_ADDR=127.0.0.1", "MASTER_PORT="+port)
		ranks[i].Stdout, ranks[i].Stderr = &out[i], &said[i]
		if err := ranks[i].Start(); err != nil {
			t.Fatal(err)
		}
	}
	for i, rank := range ranks {
		err := rank.Wait()
		lines := strings.Fields(out[i].String())
		if err != nil || len(lines) != len(want) {
			t.Fatalf("rank %d: %v: %s%s", i, err, &out[i], &said[i])
		}
		for step, line := range lines {
			if got := must(strconv.ParseFloat(line, 64)); !approx.Equal(got, want[step], 1e-4) {
				t.Errorf("rank %d: the loss of step %d is %g, alone it is %g", i, step, got, want[step])
			}
		}
	}
}

func TestAFileLearnsOnOneRankAndOnTwo(t *testing.T) {
	table := make([]float32, 10000*4)
	for i := range table {
		table[i] = float32(math.Sin(float64(i*i))) / 10
	}
	m := written(node("Gather", "words", "table", "ids"), node("Slice", "y", "words"))
	m.Sets = []onnx.Set{{Version: 9}}
	m.Nodes[1].Attributes = []onnx.Attribute{ // from the word that judges
		{Name: "axes", Value: []int64{1}}, {Name: "starts", Value: []int64{4}}, {Name: "ends", Value: []int64{places}},
	}
	m.Tensors, m.Inputs = []onnx.Tensor{tensor("table", []int{10000, 4}, table...)}, nil
	for _, name := range []string{"ids", "mask", "types"} {
		m.Inputs = append(m.Inputs, onnx.Value{Name: name, Type: onnx.Int64, Shape: []onnx.Dim{{Name: "rows"}, {Name: "sequence_length"}}})
	}
	path := filepath.Join(t.TempDir(), "model.onnx")
	if err := os.WriteFile(path, must(m.Marshal()), 0o600); err != nil {
		t.Fatal(err)
	}
	learnsAlike(t, path, 0.2)
}

// miniLM is the file of Xenova/all-MiniLM-L6-v2: from Hugging Face's cache, or else from its hub.
func miniLM(t testing.TB) string {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs GORUN_TEST_HUB=1, and the hub")
	}
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(os.Getenv("HOME"), ".cache", "huggingface"))
	if cached, _ := filepath.Glob(filepath.Join(home, "hub/models--Xenova--all-MiniLM-L6-v2/snapshots/*/onnx/model.onnx")); cached != nil {
		return cached[0]
	}
	client := http.Client{Timeout: 10 * time.Minute}
	r, err := client.Get(cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co") + "/Xenova/all-MiniLM-L6-v2/resolve/main/onnx/model.onnx")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	file, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s, %v", r.Status, err)
	}
	path := filepath.Join(t.TempDir(), "model.onnx")
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRealMiniLMLearnsOnOneRankAndOnTwo(t *testing.T) {
	path := miniLM(t)
	f := must(Options{Sizes: map[string]int{"sequence_length": places}}.Open(path))
	input := make([]float32, 3*places)
	_ = review(0, input, []float32{0})
	// ONNX Runtime's first numbers for "the film was good".
	if got, want := outputs(must(fed(whole(f), 1, input)))[:4], []float32{-0.1865216, -0.04568968, 0.1231944, -0.08133792}; !(approx.MaxRelDiff(got, want, 1) <= 1e-5) {
		t.Errorf("the outputs begin with %v, want %v", got, want)
	}
	m := must(model.Of(whole(f)))
	if err := m.Freeze("embeddings", "encoder.layer.[0-4]"); err != nil {
		t.Fatal(err)
	}
	if got := names(m); len(got) != 16 {
		t.Errorf("the last layer has 16 weights, and %q are trained", got)
	}
	learnsAlike(t, path, 1e-4)
}

// BenchmarkRealMiniLM is the forward and the backward pass of 16 texts of 64 tokens.
func BenchmarkRealMiniLM(b *testing.B) {
	m := must(fed(whole(must(Options{Sizes: map[string]int{"sequence_length": 64}}.Open(miniLM(b)))), 16, slices.Repeat([]float32{1}, 16*3*64)))
	for b.Loop() {
		must(m.Backward(func(int, []float32) {}))
	}
}
