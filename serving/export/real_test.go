package export_test

import (
	"bytes"
	"encoding/json"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

const realLength = 512

var realClasses = []string{"a", "b", "c"}

// TestRealFamiliesAreServed exports a classifier of every family at its real size, and compares the server's answer
// with the network that would be trained.
func TestRealFamiliesAreServed(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs the hub and 10 GB of memory: set GORUN_TEST_HUB=1")
	}
	for name, image := range map[string]nn.Shape{
		"google-bert/bert-base-uncased":                              nil,
		"distilbert/distilbert-base-uncased-finetuned-sst-2-english": nil,
		"openai-community/gpt2":                                      nil,
		"HuggingFaceTB/SmolLM2-135M-Instruct":                        nil,
		"google/vit-base-patch16-224":                                nil,
		"microsoft/resnet-50":                                        {3, 640, 640},
		"timm/resnet18.a1_in1k":                                      {3, 640, 640},
	} {
		t.Run(filepath.Base(name), func(t *testing.T) {
			file, err := pretrained.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			file.Length, file.Classes, file.Image = realLength, realClasses, image
			checkServed(t, file.Net())
		})
	}
	// These have random weights. Mistral 7B keeps one of its 32 layers, so that it fits into memory.
	for name, config := range map[string]string{
		"Qwen2.5-0.5B": `{"model_type": "qwen2", "vocab_size": 151936, "hidden_size": 896, "intermediate_size": 4864,
			"num_hidden_layers": 24, "num_attention_heads": 14, "num_key_value_heads": 2, "pad_token_id": 0}`,
		"Qwen3-0.6B": `{"model_type": "qwen3", "vocab_size": 151936, "hidden_size": 1024, "intermediate_size": 3072,
			"num_hidden_layers": 28, "num_attention_heads": 16, "num_key_value_heads": 8, "head_dim": 128, "pad_token_id": 0}`,
		"Mistral-7B": `{"model_type": "mistral", "vocab_size": 32000, "hidden_size": 4096, "intermediate_size": 14336,
			"num_hidden_layers": 1, "num_attention_heads": 32, "num_key_value_heads": 8, "pad_token_id": 0}`,
	} {
		t.Run(name, func(t *testing.T) {
			f, err := family.Read([]byte(config))
			if err != nil {
				t.Fatal(err)
			}
			d, err := f.Describe(family.Task{Length: realLength, Classes: realClasses})
			if err != nil {
				t.Fatal(err)
			}
			checkServed(t, nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss, Seed: 1})
		})
	}
}

func checkServed(t *testing.T, net nn.Net) {
	defer debug.SetGCPercent(debug.SetGCPercent(10))
	row := make([]float32, net.Input.Size())
	for i := range row {
		if row[i] = float32(i*7%251)/128 - 1; len(net.Input) == 1 {
			row[i] = float32(1000 + i*37%9000)
		}
	}
	dir := filepath.Join(t.TempDir(), "m")
	want := exportAndPredict(t, net, dir, row)

	models := new(repository.Repository)
	defer models.Close()
	l := &loader.Loader{Models: models, Open: engine.Open, Workers: 1, Rows: 64, Waiting: 1, Say: func(string) {}}
	if err := l.Add(dir); err != nil {
		t.Fatal(err)
	}
	body, _ := json.Marshal(map[string]any{"instances": [][]float32{row}})
	request, response := httptest.NewRequest(http.MethodPost, "/v1/models/m:predict", bytes.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Content-Type", "application/json")
	server.New(models, server.Config{Time: 1 << 50}).Handler().ServeHTTP(response, request)
	var got struct{ Predictions [][]float32 }
	if err := json.Unmarshal(response.Body.Bytes(), &got); err != nil || len(got.Predictions) != 1 || len(got.Predictions[0]) != len(want) {
		t.Fatalf("status %d: %s", response.Code, response.Body)
	}
	for i, w := range want {
		if !(approx.Diff(got.Predictions[0][i], w) <= 1e-4*max(1, math.Abs(float64(w)))) {
			t.Fatalf("the server answers %v, want %v", got.Predictions[0], want)
		}
	}
}

// exportAndPredict saves net with its initial weights, and returns its output for row.
func exportAndPredict(t *testing.T, net nn.Net, dir string, row []float32) []float32 {
	m, err := model.Of(net)
	if err == nil {
		err = m.Compile(1)
	}
	if err != nil {
		t.Fatal(err)
	}
	copy(kernels.As[float32](m.Inputs()[0].Data), row)
	out, err := m.Forward()
	if err != nil {
		t.Fatal(err)
	}
	trained := export.Trained{Net: net}
	for _, p := range append(m.Params(), m.Buffers()...) {
		trained.Tensors = append(trained.Tensors, checkpoint.Tensor{Name: p.Name, Shape: p.Shape, Data: p.Data})
	}
	if _, err := export.Save(dir, trained); err != nil {
		t.Fatal(err)
	}
	return append([]float32(nil), kernels.As[float32](out.Data)...)
}
