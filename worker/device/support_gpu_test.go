//go:build gpu

package device_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var update = flag.Bool("update", false, "rewrite the table in the GPU guide")

// A feature is a row of the guide's table. All of its cases must have the same outcome.
type feature struct {
	name  string
	cases []setup
}

var features = []feature{
	{"GPT-2", fineTuned("gpt2", "gpt2-classifier")},
	{"Llama", fineTuned("llama", "llama2", "llama3", "llama-classifier")},
	{"Mistral", fineTuned("mistral")},
	{"Qwen2, Qwen3", fineTuned("qwen2", "qwen3")},
	{"BERT, DistilBERT", fineTuned("bert-classifier", "distilbert-classifier")},
	{"ViT", fineTuned("vit")},
	{"ResNet", []setup{tiny("resnet", false), tiny("resnet-basic", false)}},
	{"Frozen weights in bfloat16", []setup{tiny("gpt2", true, lora), tiny("llama", true, lora)}},
	{"LSTM, GRU", []setup{layers(embedding, nn.LSTM{Hidden: 3, Layers: 2, Bidirectional: true, Dropout: 0.1}), layers(embedding, nn.GRU{Hidden: 3})}},
	{"`Sparse` embedding", []setup{layers(sparse), layers(sparse, nn.Linear{Out: 3}).with(optimizedBy[optimizer.Muon])}},
	{"Custom operator without `Launch`", []setup{layers(cpuOnlyLayer, embedding)}},
	{"`SGD`, `Adam`, `AdamW`, `RMSProp`, `AdaGrad`, `LAMB`, `LARS`", []setup{
		mlp, mlp.with(optimizedBy[optimizer.Adam]), mlp.with(optimizedBy[optimizer.AdamW]), mlp.with(optimizedBy[optimizer.RMSProp]),
		mlp.with(optimizedBy[optimizer.AdaGrad]), mlp.with(optimizedBy[optimizer.LAMB]), mlp.with(optimizedBy[optimizer.LARS]),
	}},
	{"`Muon`", []setup{mlp.with(optimizedBy[optimizer.Muon]), mlp.with(func(st *worker.State) {
		st.Optimizer = &optimizer.Muon{NoNesterov: true, Momentum: 0.5, Steps: 2, Coefficients: [3]float64{2, -1.5, 0.5}}
	})}},
	{"`Pruned`, custom optimizers", []setup{mlp.with(pruned), mlp.with(customOptimizer)}},
	{"`Accumulate`, `Recompute`, `ClipNorm`", []setup{gpt.with(func(st *worker.State) {
		st.Accumulate, st.Recompute, st.ClipNorm = 2, true, 0.5
	})}},
	{"`ShardOptimizer`", []setup{sharded, layers(sparse).with(shardOptimizer)}},
	{"Sharded `LAMB`, `LARS`, `Muon`", []setup{
		sharded.with(optimizedBy[optimizer.LAMB]), sharded.with(optimizedBy[optimizer.LARS]), sharded.with(optimizedBy[optimizer.Muon]),
	}},
	{"Sharded `Muon` with a `Sparse` embedding", []setup{layers(sparse, nn.Linear{Out: 3}).with(shardOptimizer).with(optimizedBy[optimizer.Muon])}},
	{"`ShareState`", []setup{gpt.with(func(st *worker.State) { st.ShareState = true })}},
}

var partitionedFeatures = []feature{
	{"`Split`", append(transformers(split), gpt.with(split))},
	{"`Stages`", transformers(stages)},
	{"`ShardParameters`", transformers(shardParameters)},
	{"The rows of a `Divided` embedding", []setup{layers(nn.Embedding{Vocabulary: 12, Width: 5, Divided: true})}},
}

var (
	lora      = nn.LoRA{Rank: 2, Dropout: 0.1}
	embedding = nn.Embedding{Vocabulary: 12, Width: 5}
	sparse    = nn.Embedding{Vocabulary: 12, Width: 5, Sparse: true}

	// The hidden matrices are wide, square and tall.
	mlp          = layers(embedding, nn.Linear{Out: 7}, nn.Tanh{}, nn.Linear{Out: 7}, nn.Tanh{}, nn.Linear{Out: 3})
	sharded      = mlp.with(shardOptimizer)
	gpt          = layers(nn.GPT{Vocabulary: 12, Width: 8, Heads: 2, Blocks: 2})
	cpuOnlyLayer = nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(cpuOnly{op.ReLU{}}, x) })
)

// cpuOnly hides the Launch method of an operator.
type cpuOnly struct{ op.Op }

func optimizedBy[T any](st *worker.State) { st.Optimizer = any(new(T)).(worker.Optimizer) }
func customOptimizer(st *worker.State)    { st.Optimizer = struct{ worker.Optimizer }{st.Optimizer} }
func shardOptimizer(st *worker.State)     { st.ShardOptimizer = true }

func pruned(st *worker.State) {
	st.Optimizer = &optimizer.Pruned{Optimizer: st.Optimizer, Share: 0.5, End: 1}
}

// layers returns a network for sequences of 8 tokens.
func layers(list ...nn.Layer) setup {
	return func(t *testing.T) *worker.State {
		return newState(t, nn.Net{Input: nn.Shape{8}, Layer: nn.Sequential(append(list, nn.Linear{Out: 12})), Loss: nn.CrossEntropy{}})
	}
}

// tiny returns a tiny pretrained model in which every dropout rate is 0.1.
func tiny(name string, bfloat16 bool, adapters ...nn.LoRA) setup {
	return func(t *testing.T) *worker.State {
		dir := t.TempDir()
		must(t, os.CopyFS(dir, os.DirFS("../../internal/compute/family/testdata/"+name)))
		path := filepath.Join(dir, "config.json")
		config, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(path, regexp.MustCompile(`(drop\w*": )[0-9.]+`).ReplaceAll(config, []byte("${1}0.1")), 0o600))
		f, err := pretrained.Open(dir)
		must(t, err)
		t.Cleanup(func() { must(t, f.Close()) })
		f.Length, f.BFloat16 = 8, bfloat16
		return newState(t, f.Net(adapters...))
	}
}

// fineTuned returns each of the tiny models in full and with LoRA.
func fineTuned(names ...string) (cases []setup) {
	for _, name := range names {
		cases = append(cases, tiny(name, false), tiny(name, false, lora))
	}
	return cases
}

func transformers(partition func(*worker.State)) []setup {
	return []setup{tiny("gpt2", false).with(partition), tiny("llama3", true, lora).with(partition), tiny("bert-classifier", false).with(partition)}
}

// describe runs the cases of f and returns its row.
func (f feature) describe(t *testing.T, observe func(*testing.T, setup) outcome) string {
	first := observe(t, f.cases[0])
	for i, c := range f.cases[1:] {
		if got := observe(t, c); got != first {
			t.Errorf("case %d: %+v, but case 0: %+v", i+1, got, first)
		}
	}
	return fmt.Sprintf("| %s | %s | %s | %d | %s |\n", f.name, first.passes, first.update, len(f.cases), first.check)
}

func TestSupportTableOnGPU(t *testing.T) {
	const path = "../../docs/guides/gpu.md"
	const header = "| Model or feature | Forward and backward | Optimizer | Test cases | Check |\n|---|---|---|---|---|\n"
	page, err := os.ReadFile(path)
	must(t, err)
	var rows []string
	all := slices.Concat(features, partitionedFeatures)
	for i, f := range all {
		how := observe
		if i >= len(features) {
			how = observePartitioned
		}
		t.Run(f.name, func(t *testing.T) {
			row := f.describe(t, how)
			rows = append(rows, row)
			if !*update && !strings.Contains(string(page), row) {
				t.Errorf("the guide differs from the result %s", row)
			}
		})
	}
	if t.Failed() || len(rows) < len(all) {
		return
	}
	table := regexp.MustCompile(regexp.QuoteMeta(header) + `(\|.*\n)*`)
	want := header + strings.Join(rows, "")
	if *update {
		must(t, os.WriteFile(path, table.ReplaceAllLiteral(page, []byte(want)), 0o644))
	} else if string(table.Find(page)) != want {
		t.Error("the guide's table is stale: run go test -tags gpu ./worker/device -update")
	}
}
