// Package loader (implementation detail) keeps a model repository in sync with bundles on disk. It loads new versions
// and unloads removed ones without interrupting requests.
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

// A Loader loads bundles into a repository.
type Loader struct {
	Models  *repository.Repository
	Open    engine.Opener // opens the inference engine
	Workers int           // concurrent batches per version
	Rows    int           // maximum rows per batch
	Waiting int           // maximum queued requests per version
	// Trusted holds the keys that may sign bundles. If it is empty, bundles need no signature. Trust replaces the
	// keys.
	Trusted signature.Keys
	// Observe returns the callback to which a version's queue reports each batch.
	Observe func(model, version string) func(queue.Work)
	// Say is called with one-line messages about what was loaded and what failed to load.
	Say func(line string)

	bundles []*trackedBundle
	split   *split                         // nil for none
	rotated atomic.Pointer[signature.Keys] // nil until Trust is called
}

// A trackedBundle is a bundle directory and its loaded versions.
type trackedBundle struct {
	dir    string
	name   string
	state  string // bundle state at the last check
	why    string // the last load error; empty on success
	loaded map[int]string
}

// ErrSameName is returned for a bundle that has the same model name as another bundle.
var ErrSameName = errors.New("rename one of the directories")

// Add serves the bundle in dir. If some versions cannot be served, Add returns an error but still serves the
// others, and Watch retries the failed ones later.
func (l *Loader) Add(dir string) error {
	name := bundle.Name(dir)
	i := slices.IndexFunc(l.bundles, func(k *trackedBundle) bool { return k.name == name })
	if i < 0 {
		i = len(l.bundles)
		l.bundles = append(l.bundles, &trackedBundle{dir: dir, name: name, loaded: make(map[int]string)})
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

// knows reports whether a bundle with the given model name was passed to Add, even if it is not being served.
func (l *Loader) knows(name string) bool {
	return slices.ContainsFunc(l.bundles, func(k *trackedBundle) bool { return k.name == name })
}

// Watch reloads changed bundles until ctx is done. It checks them at the given interval, and whenever a value
// arrives on the channel now. A load failure is reported once, and again on each check that the channel triggers.
// Versions that are already loaded stay loaded.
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
			l.check(ctx, k, asked)
		}
		l.reloadSplit(asked)
	}
}

// settleTime is how long a bundle must be unchanged before it is loaded. A bundle that is still being written or
// copied does not match its digests yet.
const settleTime = 100 * time.Millisecond

// check reloads the bundle if it has changed on disk. If the argument asked is true, a reload was explicitly
// requested, and check reloads even an unchanged bundle. It does nothing while the bundle is still being written.
func (l *Loader) check(ctx context.Context, k *trackedBundle, asked bool) {
	state := stateOf(k.dir)
	if state == k.state && !asked {
		return
	}
	select {
	case <-time.After(settleTime):
	case <-ctx.Done():
		return
	}
	if stateOf(k.dir) != state {
		return // retry at the next check
	}
	why := ""
	if err := l.load(k); err != nil {
		if stateOf(k.dir) != state {
			return // a write started in the meantime
		}
		why = err.Error()
	}
	k.state = state
	if why != "" && (why != k.why || asked) {
		l.Say("reload failed: " + why)
	}
	k.why = why
}

// stateOf returns a string that changes whenever the bundle does, even if dir holds no valid bundle.
func stateOf(dir string) string {
	state, err := bundle.State(dir)
	if err != nil {
		return err.Error()
	}
	return state
}

// load verifies bundle k, loads its new and changed versions into the model repository, and unloads removed ones. A
// version that fails to load does not affect the others.
func (l *Loader) load(k *trackedBundle) error {
	contents, damaged, err := signature.VerifyEach(k.dir, l.Keys())
	if err != nil {
		return err
	}
	numbers, err := bundle.Versions(k.dir)
	if err != nil {
		return err
	}
	for n := range damaged { // its directory may be missing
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
		case err != nil: // if the version is already loaded, it stays loaded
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

func (l *Loader) open(k *trackedBundle, number int, sum string) (*repository.Version, error) {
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
