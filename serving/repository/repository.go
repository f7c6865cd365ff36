// Package repository (implementation detail) holds the models that a server serves. Each model can have several
// versions, which can be replaced while requests are in flight.
package repository

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/queue"
)

// ErrUnknown is returned for a model or version that does not exist.
var ErrUnknown = errors.New("not found")

// A Version is one loaded version of a model.
type Version struct {
	Model  string
	Number int
	Digest string // digest from the bundle, used to avoid reloading an unchanged version
	Queue  *queue.Queue
	Data   *Data // metadata; nil if there is none
	Texts  Texts // nil if the model has no text or table preprocessing
	First  First // nil if the first requests are not inspected

	Explainer *explain.Explainer // nil if the version was not loaded from a bundle
}

// First is a hook that inspects the inputs of a model version's first successful requests, for example to warn
// about wrongly scaled values.
type First interface {
	See(in []serving.Tensor)
}

// Texts converts text inputs to a model's input tensors.
type Texts interface {
	Specs() []serving.Spec // the inputs accepted in place of the model's own
	Read(in []serving.Tensor) ([]serving.Tensor, error)
}

// Data is the metadata of a model version, such as its class and column names, as read from the model's bundle.
type Data struct {
	Labels        []string // a classifier's class names, in output order
	Preprocessing []byte   // JSON description of how raw data becomes input, for clients
	Columns       []string // column names of the training table
	Changed       string   // how Columns differ from a previously served version's; empty if they don't
	// Baseline holds the distributions of the inputs and outputs when the version was created.
	Baseline []baseline.Distribution
}

// Inputs returns the version's input specs, with column names if they are known.
func (v *Version) Inputs() []serving.Spec {
	inputs := v.Queue.Inputs()
	if columns := v.About().Columns; len(columns) > 0 && len(inputs) == 1 {
		inputs = slices.Clone(inputs)
		inputs[0].Columns = columns
	}
	return inputs
}

// Listed returns the input specs to show to clients in the model's metadata. If the version has named table columns
// and an input converter (v.Texts), they are the inputs that the converter accepts. Otherwise they are the model's
// input tensors.
func (v *Version) Listed() []serving.Spec {
	if v.Texts != nil && len(v.About().Columns) > 0 {
		return v.Texts.Specs()
	}
	return v.Queue.Inputs()
}

// About returns the version's metadata from its bundle, or the zero Data if it has none.
func (v *Version) About() Data {
	if v.Data == nil {
		return Data{}
	}
	return *v.Data
}

// Name returns the version number as it appears in requests.
func (v *Version) Name() string { return strconv.Itoa(v.Number) }

// A Share is a version's weight in the traffic split, which applies to requests that do not name a version.
type Share struct {
	Version int
	Weight  int
}

// Repository is a set of models by name. Its zero value is empty.
type Repository struct {
	mu     sync.RWMutex
	models map[string]model
	splits map[string][]Share // may name models that are not loaded yet; the default is the newest version

	watchers []Watcher
	changed  func(v *Version, served bool) // may be nil
	trials   sync.Map                      // model name → Trial
}

// A model maps version numbers to versions.
type model map[int]*Version

// OnChange registers f to be called whenever a version is added or removed. It must be called before the first Put.
func (r *Repository) OnChange(f func(v *Version, served bool)) { r.changed = f }

// Put adds or replaces a version. Requests in flight finish on the old version.
func (r *Repository) Put(v *Version) {
	r.mu.Lock()
	if r.models == nil {
		r.models = make(map[string]model)
	}
	m := r.models[v.Model]
	if m == nil {
		m = make(model)
		r.models[v.Model] = m
	}
	old := m[v.Number]
	m[v.Number] = v
	r.mu.Unlock()
	if old != v && r.changed != nil {
		r.changed(v, true)
	}
	if old != nil && old != v {
		old.Queue.Close()
	}
}

// Remove unloads a version and waits for its requests to finish. The other versions get its share of the traffic
// until it is added again.
func (r *Repository) Remove(name string, number int) error {
	r.mu.Lock()
	m := r.models[name]
	if m[number] == nil {
		r.mu.Unlock()
		return unknown(name, strconv.Itoa(number))
	}
	old := m[number]
	delete(m, number)
	if len(m) == 0 {
		delete(r.models, name)
	}
	r.mu.Unlock()
	if r.changed != nil {
		r.changed(old, false)
	}
	old.Queue.Close()
	return nil
}

// Split sets the traffic split for requests that do not name a version. With no shares, all such requests go to the
// newest version. The model and its versions need not be loaded yet. A missing version's share goes to the other
// versions in the split or, if there are none, to the newest version.
func (r *Repository) Split(name string, shares ...Share) error {
	total := 0
	for _, s := range shares {
		if s.Weight < 0 {
			return fmt.Errorf("model %s: version %d has the weight %d: want 0 or more", name, s.Version, s.Weight)
		}
		total += s.Weight
	}
	if len(shares) > 0 && total == 0 {
		return fmt.Errorf("model %s: all weights are 0: at least one must be positive", name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.splits == nil {
		r.splits = make(map[string][]Share)
	}
	r.splits[name] = slices.Clone(shares)
	return nil
}

// Lookup returns a version of a model. If version is empty, it chooses one according to the traffic split.
func (r *Repository) Lookup(name, version string) (*Version, error) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	m := r.models[name]
	if m == nil {
		return nil, unknown(name, "")
	}
	if version == "" {
		return m.choose(r.splits[name]), nil
	}
	number, err := strconv.Atoi(version)
	if err != nil || m[number] == nil {
		return nil, unknown(name, version)
	}
	return m[number], nil
}

func (m model) choose(split []Share) *Version {
	total := 0
	for _, s := range split {
		if m[s.Version] != nil {
			total += s.Weight
		}
	}
	if total > 0 {
		at := rand.IntN(total)
		for _, s := range split {
			if v := m[s.Version]; v != nil {
				at -= s.Weight
				if at < 0 {
					return v
				}
			}
		}
	}
	return m[slices.Max(slices.Collect(maps.Keys(m)))]
}

// Run runs inference on the named model and returns the version that answered, with its outputs. An empty version
// selects one by the traffic split. If the version is replaced in the meantime, Run retries with its replacement.
func (r *Repository) Run(ctx context.Context, name, version string, in []serving.Tensor) (*Version, []serving.Tensor, error) {
	a := r.Ask(ctx, Request{Model: name, Version: version, In: in})
	return a.Version, a.Out, a.Err
}

// List returns all versions, sorted by model name and version number.
func (r *Repository) List() []*Version {
	r.mu.RLock()
	defer r.mu.RUnlock()
	var list []*Version
	for _, name := range slices.Sorted(maps.Keys(r.models)) {
		versions := r.models[name]
		for _, number := range slices.Sorted(maps.Keys(versions)) {
			list = append(list, versions[number])
		}
	}
	return list
}

// Versions returns the names of a model's versions, oldest first.
func (r *Repository) Versions(name string) []string {
	var names []string
	for _, v := range r.List() {
		if v.Model == name {
			names = append(names, v.Name())
		}
	}
	return names
}

// Close closes all versions, waiting for their requests to finish.
func (r *Repository) Close() {
	for _, v := range r.List() {
		v.Queue.Close()
	}
}

func unknown(name, version string) error {
	if version == "" {
		return fmt.Errorf("model %s: %w", name, ErrUnknown)
	}
	return fmt.Errorf("model %s, version %s: %w", name, version, ErrUnknown)
}
