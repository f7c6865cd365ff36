// Package loader keeps a repository of models as the bundles on disk are: versions that
// appear are loaded, those that vanish are taken away, while requests go on.
package loader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
	"github.com/gorun-ml/gorun/serving/tabular"
	"github.com/gorun-ml/gorun/serving/texts"
)

// Loader loads bundles.
type Loader struct {
	Models  *repository.Repository
	Open    engine.Opener // of what computes
	Workers int           // that compute batches of a version at once
	Rows    int           // of a batch
	Waiting int           // requests that wait for a version
	// Trusted may have signed the bundles; if empty, they needn't be signed. Trust replaces them.
	Trusted signature.Keys
	// Observe makes what is told of the batches of a version.
	Observe func(model, version string) func(queue.Work)
	// Say is told, in a line, what was loaded and what could not be.
	Say func(line string)

	bundles []*known
	split   *split                         // nil for none
	rotated atomic.Pointer[signature.Keys] // nil until Trust is called
}

// known is a bundle and what of it is loaded.
type known struct {
	dir    string
	name   string
	state  string // when it was last looked at
	why    string // it could not be loaded; empty if it could
	loaded map[int]string
}

// ErrSameName is returned for a bundle whose model is called like that of another.
var ErrSameName = errors.New("give one of the folders another name")

// Add serves a bundle. The error says what of it can't be served: the other versions are, and Watch
// looks whether the rest can be later.
func (l *Loader) Add(dir string) error {
	name := bundle.Name(dir)
	i := slices.IndexFunc(l.bundles, func(k *known) bool { return k.name == name })
	if i < 0 {
		i = len(l.bundles)
		l.bundles = append(l.bundles, &known{dir: dir, name: name, loaded: make(map[int]string)})
	} else if k := l.bundles[i]; k.dir != dir || k.why == "" {
		return fmt.Errorf("%s and %s are both named %s: %w", k.dir, dir, name, ErrSameName)
	}
	k := l.bundles[i]
	k.state, k.why = stateOf(dir), ""
	err := l.load(k)
	if err != nil {
		k.why = err.Error()
	}
	return err
}

// knows tells whether a model is that of a bundle, be it served or not.
func (l *Loader) knows(name string) bool {
	return slices.ContainsFunc(l.bundles, func(k *known) bool { return k.name == name })
}

// Watch looks at the bundles every so often, and when asked to, until ctx ends. A bundle that
// can't be loaded is said once, and whenever it is asked for; what was loaded of it stays.
func (l *Loader) Watch(ctx context.Context, every time.Duration, now <-chan struct{}) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		asked := false
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-now:
			asked = true
		}
		for _, k := range l.bundles {
			l.look(ctx, k, asked)
		}
		l.shareAnew(asked)
	}
}

// rest is for how long nothing of a bundle has changed when it is loaded: before, it is being
// written or copied, and not yet what its list of digests says.
const rest = 100 * time.Millisecond

// look loads a bundle that has changed, or that somebody asks for, unless it is changing still.
func (l *Loader) look(ctx context.Context, k *known, asked bool) {
	state := stateOf(k.dir)
	if state == k.state && !asked {
		return
	}
	select {
	case <-time.After(rest):
	case <-ctx.Done():
		return
	}
	if stateOf(k.dir) != state {
		return // the next look sees more
	}
	why := ""
	if err := l.load(k); err != nil {
		if stateOf(k.dir) != state {
			return // somebody has begun to write meanwhile
		}
		why = err.Error()
	}
	k.state = state
	if why != "" && (why != k.why || asked) {
		l.Say("not loaded again: " + why)
	}
	k.why = why
}

// stateOf is another one after each change, also where there is no bundle.
func stateOf(dir string) string {
	state, err := bundle.State(dir)
	if err != nil {
		return err.Error()
	}
	return state
}

// load brings the repository to what the bundle has. A version that can't be served leaves the
// others alone.
func (l *Loader) load(k *known) error {
	contents, damaged, err := signature.VerifyEach(k.dir, l.Keys())
	if err != nil {
		return err
	}
	numbers, err := bundle.Versions(k.dir)
	if err != nil {
		return err
	}
	for n := range damaged { // its folder may be gone
		numbers = append(numbers, n)
	}
	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	if len(numbers) == 0 {
		return fmt.Errorf("bundle %s has no version", k.dir)
	}
	var failed error
	for _, n := range numbers {
		err, sum := damaged[n], contents[bundle.ModelFile(n)]
		switch {
		case err != nil: // what was loaded of it stays
		case sum == "":
			err = fmt.Errorf("bundle %s: %s is missing: %w", k.dir, bundle.ModelFile(n), bundle.ErrDamaged)
		case k.loaded[n] == sum:
			continue
		default:
			err = l.put(k, n, sum)
		}
		if err != nil && failed != nil {
			err = fmt.Errorf("%w; %w", failed, err)
		}
		if err != nil {
			failed = err
			continue
		}
		k.loaded[n] = sum
		l.Say(fmt.Sprintf("serving %s, version %d", k.name, n))
	}
	for n := range k.loaded {
		if !slices.Contains(numbers, n) {
			if err := l.Models.Remove(k.name, n); err != nil {
				return err
			}
			delete(k.loaded, n)
			l.Say(fmt.Sprintf("no longer serving %s, version %d", k.name, n))
		}
	}
	return failed
}

func (l *Loader) open(k *known, number int, sum string) (*repository.Version, error) {
	file, err := bundle.ReadExact(k.dir, number, sum)
	if err != nil {
		return nil, err
	}
	e, err := l.Open(file)
	if err != nil {
		return nil, fmt.Errorf("%s, version %d: %w", k.dir, number, err)
	}
	prepared, err := bundle.Prepared(k.dir, number)
	text, err2 := json.Marshal(prepared)
	before, err3 := bundle.Baseline(k.dir, number)
	if err := errors.Join(err, err2, err3); err != nil {
		return nil, err
	}
	engines := []serving.Model{e}
	for len(engines) < l.Workers {
		engines = append(engines, e.Clone())
	}
	var observe func(queue.Work)
	if l.Observe != nil {
		observe = l.Observe(k.name, strconv.Itoa(number))
	}
	warn := func(why string) { l.Say(fmt.Sprintf("warning: %s, version %d: %s", k.name, number, why)) }
	v, rows := &repository.Version{Model: k.name, Number: number, Digest: sum}, l.Rows
	if table := tabular.For(prepared, e.Inputs()); table != nil {
		table.Say, v.Texts, rows = warn, table, table.Batch(rows)
	} else if before != nil {
		v.First = baseline.NewFirst(before, warn)
	}
	v.Queue = queue.New(engines, rows, l.Waiting, observe)
	if texts := texts.For(prepared, e.Inputs()); texts != nil {
		v.Texts = texts
	}
	v.Data = &repository.Data{Baseline: before}
	if prepared != nil {
		v.Data.Labels, v.Data.Preprocessing, v.Data.Columns = prepared.Labels, text, prepared.Columns
	}
	subject := explain.Of(e)
	subject.Prepared, subject.Baseline = prepared, before
	subject.File = func() ([]byte, error) { return bundle.ReadExact(k.dir, number, sum) }
	v.Explainer = explain.New(subject)
	return v, nil
}
