package generate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// allLogits returns the logits after each of 40 tokens, which the model in dir computes in steps of the given size.
func allLogits(t *testing.T, dir string, quantized bool, step int) []float32 {
	f := open(t, dir)
	f.Int8 = quantized
	_, e := halted(t, f, Options{})
	tokens := randomTokens(rand.New(rand.NewPCG(1, 1)), 40)
	var c cache
	var all []float32
	for first := 0; first < len(tokens); first += step {
		e.add(&c, tokens, first, first+step)
		e.run(step)
		for row := range step {
			all = append(all, e.logits(row)...)
		}
	}
	return all
}

// relativeError returns the length of got - want, divided by the length of want.
func relativeError(got, want []float32) float64 {
	var difference, size float64
	for i := range want {
		difference, size = math.Hypot(difference, float64(got[i]-want[i])), math.Hypot(size, float64(want[i]))
	}
	return difference / size
}

// editWeights lets edit change each tensor of the model in dir.
func editWeights(t *testing.T, dir string, edit func(name string, shape []int, values []float32)) {
	set, err := weights.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	var sources []weights.Source
	for _, name := range set.Names() {
		tensor, _ := set.Tensor(name)
		values := make([]float32, tensor.Data.Len())
		set.Read(name, values)
		edit(name, tensor.Shape, values)
		tensor.Data = kernels.Of(values)
		sources = append(sources, weights.From(tensor))
	}
	if err := weights.Write(dir, sources); err != nil {
		t.Fatal(err)
	}
}

func TestInt8IsFloat32WithRoundedWeights(t *testing.T) {
	for _, family := range []string{"gpt2", "llama", "llama3", "mistral", "qwen2", "qwen3"} {
		dir := folder(t, family, letters)
		got := allLogits(t, dir, true, 1)
		if !slices.Equal(got, allLogits(t, dir, true, 10)) {
			t.Errorf("%s: the logits differ in a batch", family)
		}
		editWeights(t, dir, func(name string, shape []int, values []float32) {
			switch {
			case len(shape) != 2 || strings.Contains(name, "wpe"):
			case strings.Contains(name, ".c_"): // GPT-2 stores inputs × outputs
				m := new(gemm.Quantizer).Quantize(values, shape[0], shape[1], false)
				for i := range values {
					values[i] = m.At(i/shape[1], i%shape[1])
				}
			default:
				m := new(gemm.Quantizer).Quantize(values, shape[1], shape[0], true)
				for i := range values {
					values[i] = m.At(i%shape[1], i/shape[1])
				}
			}
		})
		if d := relativeError(got, allLogits(t, dir, false, 40)); !(d < 5e-4) {
			t.Errorf("%s: the logits differ by %g", family, d)
		}
	}
}

func TestInt8AppliesAdapters(t *testing.T) {
	base, dir := folder(t, "mistral", letters), t.TempDir()
	r := rand.New(rand.NewPCG(2, 2))
	var tensors []weights.Source
	for i, shape := range [][]int{{2, 16}, {16, 2}} {
		values := make([]float32, 32)
		for j := range values {
			values[j] = float32(r.NormFloat64())
		}
		name := fmt.Sprintf("base_model.model.model.layers.0.self_attn.o_proj.lora_%c.weight", "AB"[i])
		tensors = append(tensors, weights.From(checkpoint.Tensor{Name: name, Shape: shape, Data: kernels.Of(values)}))
	}
	if err := weights.WriteAdapters(dir, tensors); err != nil {
		t.Fatal(err)
	}
	put(t, dir, "adapter_config.json", fmt.Sprintf(`{"peft_type":"LORA","base_model_name_or_path":%q,"r":2,"lora_alpha":2,"target_modules":["o_proj"]}`, base))
	want := allLogits(t, dir, false, 40)
	if with, without := relativeError(allLogits(t, dir, true, 40), want), relativeError(allLogits(t, base, true, 40), want); !(with < 0.03 && without > 0.1) {
		t.Errorf("the 8-bit logits differ from those of float32 by %g with the adapters, and by %g without", with, without)
	}
}

// The last normalization's bias and gain make one feature huge and constant, as in GPT-2. That feature then decides
// the logits, so their error is that of its weights.
func TestInt8CorrectsOutlierFeatures(t *testing.T) {
	dir := folder(t, "gpt2", letters)
	editWeights(t, dir, func(name string, _ []int, values []float32) {
		switch {
		case strings.HasSuffix(name, "ln_f.weight"):
			values[5] = -20
		case strings.HasSuffix(name, "ln_f.bias"):
			values[5] = 1e4
		}
	})
	if d := relativeError(allLogits(t, dir, true, 10), allLogits(t, dir, false, 40)); !(d < 2e-4) {
		t.Errorf("the logits differ from those of float32 by %g, want far less than the error of rounding to 8 bits", d)
	}
}

func TestInt8ExcludesBFloat16(t *testing.T) {
	f := open(t, folder(t, "mistral", letters))
	f.Int8, f.BFloat16 = true, true
	if _, err := Load(f, Options{}); !strings.Contains(fmt.Sprint(err), "both Int8 and BFloat16 are set") {
		t.Errorf("error %v", err)
	}
}
