package model_test

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// A feature is a change to the network or to the State.
type feature struct {
	name  string
	apply func(*trainingConfig)
	// reference names the feature that a single rank needs to compute the same results. It is "" if the feature
	// doesn't change the mathematics.
	reference string
	lossy     bool // rounds to fewer bits than float32 has
}

// matrixFeatures are the rows and columns of the feature matrix.
var matrixFeatures = []feature{
	{name: "ShardOptimizer", apply: func(c *trainingConfig) { c.ShardOptimizer = true }},
	{name: "ShardParameters", apply: func(c *trainingConfig) { c.ShardParameters = true }},
	{name: "ShareState", apply: func(c *trainingConfig) { c.ShareState = true }},
	{name: "Split", apply: func(c *trainingConfig) { c.Split = 2 }},
	{name: "Stages", apply: func(c *trainingConfig) { c.Stages = 2 }},
	{name: "Divided", apply: func(c *trainingConfig) { c.users.Divided = true }, reference: "SparseUsers"},
	{name: "Sparse", apply: func(c *trainingConfig) { c.items.Sparse = true }, reference: "Sparse"},
	{name: "Wire", apply: func(c *trainingConfig) { c.Wire = kernels.BFloat16 }, lossy: true},
	{name: "Average", apply: func(c *trainingConfig) { c.Average = 0.8 }, reference: "Average"},
	{name: "BFloat16", apply: func(c *trainingConfig) { c.BFloat16 = true }, reference: "BFloat16", lossy: true},
	{name: "Accumulate", apply: func(c *trainingConfig) { c.Accumulate = 3 }},
	{name: "Recompute", apply: func(c *trainingConfig) { c.Recompute = true }},
	{name: "LoRA", apply: func(c *trainingConfig) { c.lora = true }, reference: "LoRA"},
	{name: "SecondCopy", apply: func(c *trainingConfig) { c.SecondCopy = true }},
	{name: "Muon", apply: func(c *trainingConfig) { c.muon = true }, reference: "Muon"},
	{name: "KeepBest", reference: "KeepBest", apply: func(c *trainingConfig) {
		// Training lowers the loss, so an early model has the highest. Its weights must survive all that follows.
		c.Validation = worker.Validation{Data: tokenData(13), Every: 2, KeepBest: true, Maximize: worker.ValidationLoss}
	}},
}

// featureVariants are tested only in selected combinations.
var featureVariants = []feature{
	{name: "SparseUsers", apply: func(c *trainingConfig) { c.users.Sparse = true }, reference: "SparseUsers"},
	{name: "WireFloat16", apply: func(c *trainingConfig) { c.Wire = kernels.Float16 }, lossy: true},
	{name: "WireBlock8", apply: func(c *trainingConfig) { c.Wire = kernels.Block8 }, lossy: true},
	{name: "1F1B", apply: func(c *trainingConfig) { c.Pipeline = topology.OneForwardOneBackward }},
	{name: "GPipe", apply: func(c *trainingConfig) { c.Pipeline = topology.GPipe }},
	{name: "Interleaved", apply: func(c *trainingConfig) { c.Pipeline = topology.Interleaved }},
	{name: "ZeroBubble", apply: func(c *trainingConfig) { c.Pipeline = topology.ZeroBubble }},
	// A batch norm's statistics are those of a micro-batch, so there must be only one.
	{name: "BatchNorm", apply: func(c *trainingConfig) { c.batchNorm, c.Accumulate = true, 1 }, reference: "BatchNorm"},
}

// dividingFeatures are the features that divide the state among the ranks.
var dividingFeatures = []string{"ShardOptimizer", "ShardParameters", "ShareState", "Split", "Stages", "Divided"}

// refusedPairs lists all pairs of features that can't be combined.
var refusedPairs = []featureSet{
	"ShareState+ShardOptimizer", "ShareState+ShardParameters", "ShareState+Split", "ShareState+Stages", "ShareState+Divided",
}

// A featureSet is a list of feature names, joined by "+".
type featureSet string

func (fs featureSet) names() []string {
	return strings.FieldsFunc(string(fs), func(r rune) bool { return r == '+' })
}

func (fs featureSet) has(name string) bool { return slices.Contains(fs.names(), name) }

func (fs featureSet) features() (list []feature) {
	all := slices.Concat(matrixFeatures, featureVariants)
	for _, name := range fs.names() {
		i := slices.IndexFunc(all, func(f feature) bool { return f.name == name })
		if i < 0 {
			panic("unknown feature " + name)
		}
		list = append(list, all[i])
	}
	return list
}

func (fs featureSet) refused() bool {
	return slices.ContainsFunc(refusedPairs, func(pair featureSet) bool { return fs.has(pair.names()[0]) && fs.has(pair.names()[1]) })
}

func (fs featureSet) lossy() bool {
	return slices.ContainsFunc(fs.features(), func(f feature) bool { return f.lossy })
}

// reference returns the features with which a single rank computes the same results.
func (fs featureSet) reference() featureSet {
	var names []string
	for _, f := range fs.features() {
		if f.reference != "" {
			names = append(names, f.reference)
		}
	}
	slices.Sort(names)
	return featureSet(strings.Join(names, "+"))
}

// ranksPerReplica returns the number of ranks that hold one copy of the model.
func (fs featureSet) ranksPerReplica() int {
	c := fs.config()
	return max(c.Split, 1) * max(c.Stages, 1)
}

func (fs featureSet) skipIfUnavailable(t *testing.T) {
	if fs.has("ShareState") && runtime.GOOS != "linux" {
		t.Skip("ShareState needs Linux")
	}
}

// A trainingConfig is what features change: a State that has no model yet, and the options of the network.
type trainingConfig struct {
	worker.State
	users, items    nn.Embedding
	lora, batchNorm bool
	muon            bool
}

func (fs featureSet) config() *trainingConfig {
	c := &trainingConfig{
		State: worker.State{ClipNorm: featureClipNorm, BucketBytes: 400},
		users: nn.Embedding{Vocabulary: 2*tokenVocabulary + 1, Width: tokenWidth, Init: nn.Normal(0.3)},
		items: nn.Embedding{Vocabulary: 3*tokenVocabulary + 2, Width: tokenWidth, Init: nn.Normal(0.3)},
	}
	for _, f := range fs.features() {
		f.apply(c)
	}
	return c
}

const (
	tokenVocabulary = 19
	tokenWidth      = 6
	featureClipNorm = 0.25 // below the gradient norm of every step
)

// net returns a small network with the things that make features hard to combine: three embedding tables, layers
// that don't divide evenly, a LayerNorm that Split replicates, dropout, and a weight that is tied between the first
// and the last pipeline stage.
func (c *trainingConfig) net() (nn.Net, error) {
	embed := nn.Func(func(b *nn.Builder, ids nn.Value) nn.Value {
		tokens := b.Apply("tokens", nn.Embedding{Vocabulary: tokenVocabulary, Width: tokenWidth, Init: nn.Normal(0.5)}, ids)
		users := b.Apply("users", c.users, b.Op(op.Scale{By: 2}, ids))
		items := b.Apply("items", c.items, b.Op(op.Scale{By: 3}, ids))
		return b.Op(op.Add{}, b.Op(op.Add{}, tokens, users), items)
	})
	layers := nn.Sequential{
		nn.Name("embed", embed),
		nn.Linear{Out: 11},
		nn.GELU{},
		nn.Dropout{P: 0.2},
		nn.Linear{Out: 7},
		nn.LayerNorm{},
		nn.Residual{Body: nn.Sequential{nn.Linear{Out: 13}, nn.Tanh{}, nn.Dropout{P: 0.1}, nn.Linear{Out: 7}}},
		nn.Linear{Out: tokenWidth},
		nn.Tanh{},
		nn.Linear{Out: tokenVocabulary, Tied: "embed.tokens.weight"},
	}
	if c.batchNorm {
		layers = slices.Insert(layers, 7, nn.Layer(nn.Func(normalizePositions)))
		layers = slices.Insert(layers, 1, nn.Layer(nn.Func(normalizePositions)))
	}
	net := nn.Net{Input: nn.Shape{3}, Layer: layers, Loss: nn.CrossEntropy{}, Seed: 7, SyncBatchNorm: c.batchNorm}
	if !c.lora {
		return net, nil
	}
	base, err := initialWeightsOf(net)
	net.Base = &nn.Base{Weights: base, Head: []string{"embed"}}
	net.Adapters = []nn.LoRA{{Rank: 2}}
	return net, err
}

// normalizePositions applies a batch norm to x, which is (B, T, C), with the T positions as its channels.
func normalizePositions(b *nn.Builder, x nn.Value) nn.Value {
	image := b.Op(op.Reshape{To: op.DimsOf(0, x.Shape[1], x.Shape[2], 1)}, x)
	return b.Op(op.Reshape{To: op.DimsOf(0, x.Shape[1], x.Shape[2])}, b.Apply("norm", nn.BatchNorm2D{}, image))
}

// initialWeights presents a network's initial values as a pretrained model.
type initialWeights struct {
	shapes map[string]nn.Shape
	values map[string][]float32
}

func initialWeightsOf(net nn.Net) (initialWeights, error) {
	w := initialWeights{map[string]nn.Shape{}, map[string][]float32{}}
	list, _, err := net.Weights()
	for _, weight := range list {
		w.shapes[weight.Name] = weight.Shape
		w.values[weight.Name] = make([]float32, weight.Shape.Size())
		weight.Read(w.values[weight.Name])
	}
	return w, err
}

func (w initialWeights) Shapes() map[string]nn.Shape    { return w.shapes }
func (w initialWeights) Read(name string, to []float32) { copy(to, w.values[name]) }
func (w initialWeights) Share(name string) ([]float32, bool, error) {
	return w.values[name], false, nil
}
func (w initialWeights) Digest() (string, error) { return "initial", nil }

// tokenData is a number of random token sequences. A target is a function of its token, or is ignored.
type tokenData int

func (d tokenData) Len() int { return int(d) }

func (d tokenData) Row(sample int, inputs ...[]float32) error {
	r := rand.New(rand.NewPCG(uint64(sample), uint64(d)))
	for i := range inputs[0] {
		token := r.IntN(tokenVocabulary)
		inputs[0][i], inputs[1][i] = float32(token), float32(token%5*4)
		if r.IntN(4) == 0 {
			inputs[1][i] = -1
		}
	}
	return nil
}
