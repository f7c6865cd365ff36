package export

import (
	"errors"
	"fmt"
	"maps"

	"github.com/gorun-ml/gorun/internal/control/currentjob"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Trained holds a network and the results of training it.
type Trained struct {
	Net        Source
	Tensors    []checkpoint.Tensor // parameters and state; a *graph.Subgraph supplies its own
	Metrics    map[string]float64  // evaluation metrics, such as {"accuracy": 0.98}
	Provenance map[string]string   // added to the provenance from the session and the build
	// Digest returns a digest of the training data. It may be nil.
	Digest func() string
	// Samples are example inputs, in the form used for training, with one column per network input. If they are
	// set, the bundle records a baseline of the input and output distributions. Any scaling by data.Divide or
	// data.Normalize is built into the model, which then takes raw values.
	Samples Samples
	// Preprocessing describes how raw data is converted to the model's input, or is nil if no conversion is needed.
	// The division by Preprocessing.Divide becomes part of the exported graph. If Samples records its own scaling,
	// that scaling is used instead.
	Preprocessing *bundle.Preprocessing
}

// Samples is a data set, such as a *data.Set.
type Samples interface {
	Len() int
	Widths() []int
	Row(sample int, inputs ...[]float32) error
}

// weighted is a Source that holds its own weights, as *graph.Subgraph does.
type weighted interface {
	Weights() ([]checkpoint.Tensor, error)
}

// Save adds the network to the bundle dir, creating the bundle if needed, and returns the new version number.
// In a program that uses package dist, the version records the job, the run and the number of steps.
//
// Save writes nothing and returns version 0 under gorun bench scaling, and while a process replays code that its job
// has already run (see dist.Job.Replaying).
func Save(dir string, t Trained) (version int, err error) {
	job := currentjob.Describe()
	if job.Benchmark || job.Replaying {
		return 0, nil
	}
	provenance := make(map[string]string)
	maps.Copy(provenance, job.Provenance)
	maps.Copy(provenance, t.Provenance)
	t.Provenance = provenance
	return t.write(dir)
}

// write adds the network to the bundle dir, and returns the new version number.
func (t Trained) write(dir string) (version int, err error) {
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
	like, err := t.measureBaseline(m)
	if err != nil {
		return 0, err
	}
	return bundle.Write(dir, bundle.Version{
		Model: m.Model, Weights: t.Tensors, Metrics: t.Metrics, Provenance: t.provenance(),
		Baseline: like, Preprocessing: t.Preprocessing,
	})
}

// adapted returns t.Net as an nn.Net, and reports whether it has frozen base weights or adapters that must be
// merged before export.
func (t *Trained) adapted() (nn.Net, bool) {
	net, ok := t.Net.(nn.Net)
	if m, is := t.Net.(interface{ Layers() (nn.Net, bool) }); is {
		net, ok = m.Layers()
	}
	return net, ok && (net.Base != nil || len(net.Adapters) > 0)
}

// merge replaces t.Net and t.Tensors with a plain network and its weights, into which any frozen base weights and
// adapters are folded.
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

// among returns a function that looks up float32 weights by name.
func among(tensors []checkpoint.Tensor) func(name string) ([]float32, error) {
	return func(name string) ([]float32, error) {
		for _, w := range tensors {
			if w.Name == name && w.Data.Type == kernels.Float32 {
				return kernels.As[float32](w.Data), nil
			}
		}
		return nil, fmt.Errorf("the network has the parameter %s, but no trained tensor has that name", name)
	}
}
