// Package repository holds the models that a server answers for: several versions of each
// side by side, which can be replaced while requests are under way.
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

// ErrUnknown is returned for a model or version that is not there.
var ErrUnknown = errors.New("not found")

// Version is one version of a model, ready to answer.
type Version struct {
	Model  string
	Number int
	Digest string // of the bundle, so that one that hasn't changed is not loaded again
	Queue  *queue.Queue
	Data   *Data // what the model is about; nil if nobody has said
	Texts  Texts // nil where the model takes none
	First  First // nil where nobody looks

	Explainer *explain.Explainer // nil where no bundle says what the model is
}

// First looks at the first requests that were answered.
type First interface {
	See(in []serving.Tensor)
}

// Texts makes a model's inputs of texts.
type Texts interface {
	Specs() []serving.Spec // that it takes in place of the model's
	Read(in []serving.Tensor) ([]serving.Tensor, error)
}

// Data is what a version's bundle says of it.
type Data struct {
	Labels        []string // what a classifier's answers stand for, in their order
	Preprocessing []byte   // how raw data becomes input, as JSON, for whoever asks
	Columns       []string // that a row had in the table that the model was trained with
	Changed       string   // how Columns differ from those of a version that was served before; empty if they don't
	// Baseline is what the version was asked, and answered, when it was made.
	Baseline []baseline.Distribution
}

// Inputs are what the version takes.
func (v *Version) Inputs() []serving.Spec {
	inputs := v.Queue.Inputs()
	if columns := v.About().Columns; len(columns) > 0 && len(inputs) == 1 {
		inputs = slices.Clone(inputs)
		inputs[0].Columns = columns
	}
	return inputs
}

// Listed are the inputs that the version's metadata lists.
func (v *Version) Listed() []serving.Spec {
	if v.Texts != nil && len(v.About().Columns) > 0 {
		return v.Texts.Specs()
	}
	return v.Queue.Inputs()
}

// About is the version's Data, or an empty one.
func (v *Version) About() Data {
	if v.Data == nil {
		return Data{}
	}
	return *v.Data
}

// Name is the version's name in requests.
func (v *Version) Name() string { return strconv.Itoa(v.Number) }

// Share is a part of the requests that name no version.
type Share struct {
	Version int
	Weight  int
}

// Repository is a set of models by name. Its zero value is empty.
type Repository struct {
	mu     sync.RWMutex
	models map[string]model
	splits map[string][]Share // also of what is not there yet; none: all to the newest

	watchers []Watcher
	changed  func(v *Version, served bool) // nil for nobody
	trials   sync.Map                      // of Trial, by the model's name
}

// model is its versions by number.
type model map[int]*Version

// OnChange has f told of each version that is added or taken away. It must be called before the first Put.
func (r *Repository) OnChange(f func(v *Version, served bool)) { r.changed = f }

// Put adds a version or replaces one. Requests that are with the old one end there.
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

// Remove takes a version away, when the requests that are with it have ended. Its share goes to the
// others, until it is there again.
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

// Split says which versions requests without a version go to, in which proportion. No
// shares mean the newest. A version, and the model itself, may arrive later: until then the other
// versions get its share, or the newest if no other has one.
func (r *Repository) Split(name string, shares ...Share) error {
	total := 0
	for _, s := range shares {
		if s.Weight < 0 {
			return fmt.Errorf("model %s: version %d has the weight %d: want 0 or more", name, s.Version, s.Weight)
		}
		total += s.Weight
	}
	if len(shares) > 0 && total == 0 {
		return fmt.Errorf("model %s: all weights are 0: want one above it", name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.splits == nil {
		r.splits = make(map[string][]Share)
	}
	r.splits[name] = slices.Clone(shares)
	return nil
}

// Lookup finds a version; with an empty version, one by Split.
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

// Run has a request answered, by another version's successor where one was replaced in
// between.
func (r *Repository) Run(ctx context.Context, name, version string, in []serving.Tensor) (*Version, []serving.Tensor, error) {
	a := r.Ask(ctx, Request{Model: name, Version: version, In: in})
	return a.Version, a.Out, a.Err
}

// List is all versions, by name and number.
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

// Versions is the names of a model's versions, oldest first.
func (r *Repository) Versions(name string) []string {
	var names []string
	for _, v := range r.List() {
		if v.Model == name {
			names = append(names, v.Name())
		}
	}
	return names
}

// Close ends all versions when their requests have.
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
