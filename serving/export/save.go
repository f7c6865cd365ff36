package export

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Trained is a network with what training has made of it.
type Trained struct {
	Net        Source
	Tensors    []checkpoint.Tensor // parameters and states; a *graph.Subgraph brings its own
	Metrics    map[string]float64  // what was measured: {"accuracy": 0.98}
	Provenance map[string]string   // where it comes from, beyond what sessions and builds know
	// Digest identifies the data that it was trained with; nil where nobody knows.
	Digest func() string
	// Samples are what the model is asked, as it was trained with; with them the bundle says what
	// inputs and answers are like. Their columns are the network's inputs. What data.Divide and
	// data.Normalize have done to it becomes part of the model, which takes raw numbers.
	Samples Samples
	// Preprocessing is how raw data becomes its input; nil where it is taken as it is. Its Divide
	// becomes part of the model where the samples don't say how they were scaled.
	Preprocessing *bundle.Preprocessing
}

// Samples is a data set, as *data.Set is.
type Samples interface {
	Len() int
	Widths() []int
	Row(sample int, inputs ...[]float32) error
}

// weighted is a Source that holds its own weights, as *graph.Subgraph does.
type weighted interface {
	Weights() ([]checkpoint.Tensor, error)
}

// Save adds the network to the bundle dir, or makes one, and returns the version's number.
func Save(dir string, t Trained) (version int, err error) {
	if own, ok := t.Net.(weighted); ok {
		if t.Tensors, err = own.Weights(); err != nil {
			return 0, fmt.Errorf("export: %w", err)
		}
	}
	if err := t.merge(); err != nil {
		return 0, err
	}
	m, err := outline(t.Net)
	if err != nil {
		return 0, err
	}
	m.Name, m.Producer = bundle.Name(dir), "gorun"
	if t.Preprocessing, err = t.prepare(m); err != nil {
		return 0, err
	}
	if err := errors.Join(fill(m.Model, among(t.Tensors)), t.checkSamples(m)); err != nil {
		return 0, err
	}
	like, err := t.likeness(m)
	if err != nil {
		return 0, err
	}
	return bundle.Write(dir, bundle.Version{
		Model: m.Model, Weights: t.Tensors, Metrics: t.Metrics, Provenance: t.provenance(),
		Baseline: like, Preprocessing: t.Preprocessing,
	})
}

// adapted returns the network if it has frozen weights or adapters.
func (t *Trained) adapted() (nn.Net, bool) {
	net, ok := t.Net.(nn.Net)
	if m, is := t.Net.(interface{ Layers() (nn.Net, bool) }); is {
		net, ok = m.Layers()
	}
	return net, ok && (net.Base != nil || len(net.Adapters) > 0)
}

// merge makes a plain network of one with frozen weights or adapters.
func (t *Trained) merge() error {
	net, ok := t.adapted()
	if !ok {
		return nil
	}
	trained := make(map[string][]float32)
	for _, w := range t.Tensors {
		if w.Data.Type == kernels.Float32 {
			trained[w.Name] = kernels.As[float32](w.Data)
		}
	}
	plain, weights, err := net.Merged(trained)
	if err != nil {
		return fmt.Errorf("export: %w", err)
	}
	t.Net, t.Tensors = plain, nil
	for _, w := range weights {
		t.Tensors = append(t.Tensors, checkpoint.Tensor{Name: w.Name, Shape: w.Shape, Data: kernels.Of(w.Numbers())})
	}
	return nil
}

// among finds weights by name.
func among(tensors []checkpoint.Tensor) func(name string) ([]float32, error) {
	return func(name string) ([]float32, error) {
		for _, w := range tensors {
			if w.Name == name && w.Data.Type == kernels.Float32 {
				return kernels.As[float32](w.Data), nil
			}
		}
		return nil, fmt.Errorf("the network has the parameter %s, and nothing of that name was trained", name)
	}
}
