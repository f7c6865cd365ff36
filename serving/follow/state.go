package follow

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/disk"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// Each tag has a subdirectory of the state directory, which persists across restarts:
//
//	digits-HASH/state.json           the tagState
//	digits-HASH/sha256-…/digits      the bundles being served or on trial
const stateFile = "state.json"

// tagState is what a server stores across restarts about one registry tag that it follows: the releases it has
// served and rolled back.
type tagState struct {
	Follows    string            `json:"follows"`
	Verified   bool              `json:"verified"` // whether signatures were checked
	Seen       promotion.Mark    `json:"seen"`     // the newest promotion record seen; older ones are replays
	Served     *canary.Release   `json:"served"`
	Earlier    []canary.Release  `json:"earlier"` // previously served releases
	RolledBack []canary.Rollback `json:"rolled_back"`
}

// A release is a bundle version from the registry that has been pulled and loaded for serving.
type release struct {
	canary.Release
	version *repository.Version
	free    func() // allows sweep to remove the copy on disk
}

func (f *Follower) folder() string {
	sum := sha256.Sum256([]byte(f.Tag.String()))
	return filepath.Join(f.State, fmt.Sprintf("%s-%x", f.Model(), sum[:6]))
}

// copyOf returns the local directory that holds the pulled copy of release r's bundle.
func (f *Follower) copyOf(r canary.Release) string {
	return filepath.Join(f.folder(), filepath.Base(strings.ReplaceAll(r.Digest, ":", "-")))
}

// loadState reads the state file. If this server verifies signatures but the file was written by one that did not,
// the releases that it names are not trusted. Only the list of rolled-back releases is then kept.
func (f *Follower) loadState() (tagState, error) {
	var m tagState
	if err := disk.Private(f.folder()); err != nil {
		return m, err
	}
	path := filepath.Join(f.folder(), stateFile)
	text, err := os.ReadFile(path)
	if err == nil {
		if err = json.Unmarshal(text, &m); err != nil {
			err = fmt.Errorf("%s is damaged: remove it, which discards its rollback history: %w", path, err)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	verified := len(f.Loader.Keys()) > 0
	if verified && !m.Verified {
		m = tagState{RolledBack: m.RolledBack}
	}
	m.Follows, m.Verified = f.Tag.String(), verified
	return m, nil
}

func (f *Follower) currentState() tagState {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.memory
}

// updateState applies change to the tag's persistent state and saves it to the state file. If saving fails, the
// change lasts only until the server exits.
func (f *Follower) updateState(ctx context.Context, change func(*tagState)) {
	f.mu.Lock()
	change(&f.memory)
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := f.write(ctx); err != nil {
		f.Loader.Say(fmt.Sprintf("warning: %s: the rollout state will be lost on restart: %v", f.Model(), err))
	}
}

// write saves the tag's state file. It first merges in any rollbacks and any newer promotion record saved by
// another server that shares the state directory.
func (f *Follower) write(ctx context.Context) error {
	unlock, err := disk.Lock(ctx, f.folder(), nil)
	if err != nil {
		return err
	}
	defer unlock()
	theirs, err := f.loadState()
	if err != nil {
		return err
	}
	f.mu.Lock()
	for _, r := range theirs.RolledBack {
		if !slices.ContainsFunc(f.memory.RolledBack, func(own canary.Rollback) bool { return own.Release == r.Release }) {
			f.memory.RolledBack = append(f.memory.RolledBack, r)
		}
	}
	m := f.memory
	f.mu.Unlock()
	if theirs.Seen.Number > m.Seen.Number {
		m.Seen = theirs.Seen
	}
	text, _ := json.MarshalIndent(m, "", "  ") // marshaling strings, numbers and times cannot fail
	return atomicfile.WriteBytes(filepath.Join(f.folder(), stateFile), atomicfile.Options{}, append(text, '\n'))
}

// obtain loads a release from its local copy, pulling it first if there is no valid copy.
func (f *Follower) obtain(ctx context.Context, wanted canary.Release) (*release, error) {
	free, err := disk.Use(f.copyOf(wanted))
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(f.copyOf(wanted), f.Model())
	v, err := f.load(ctx, wanted, dir)
	if err != nil {
		free()
		f.sweep()
		return nil, err
	}
	return &release{canary.Release{Digest: wanted.Digest, Version: v.Number}, v, free}, nil
}

func (f *Follower) load(ctx context.Context, wanted canary.Release, dir string) (*repository.Version, error) {
	unlock, err := disk.Lock(ctx, filepath.Dir(dir), nil) // another server may be pulling
	if err != nil {
		return nil, err
	}
	defer unlock()
	if v, err := f.Loader.Load(dir, wanted.Version); err == nil {
		return v, nil
	}
	if _, err := signature.Verify(dir, nil); err != nil { // keep an intact copy, since the keys may be at fault
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	if _, _, err := registry.Pull(ctx, f.Tag.At(wanted.Digest), dir, true, f.Loader.Keys()); err != nil {
		return nil, err
	}
	return f.Loader.Load(dir, wanted.Version)
}

// sweep deletes the local copies of pulled bundles that no server is using, except that of the last good release.
func (f *Follower) sweep() {
	good := f.currentState().Served
	entries, _ := os.ReadDir(f.folder()) // a leftover copy only wastes space
	for _, e := range entries {
		if dir := filepath.Join(f.folder(), e.Name()); e.IsDir() && (good == nil || dir != f.copyOf(*good)) {
			disk.RemoveUnused(dir)
		}
	}
}
