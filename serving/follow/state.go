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

	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/serving/canary"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/signature"
)

// A tag's folder in the state folder outlasts the server:
//
//	digits-HASH/state.json           the memory
//	digits-HASH/sha256-…/digits      the bundles that are served or tried
const stateFile = "state.json"

// memory is what a server knows of a tag.
type memory struct {
	Follows    string            `json:"follows"`
	Verified   bool              `json:"verified"` // by keys
	Seen       promotion.Mark    `json:"seen"`     // older records are replays
	Served     *canary.Release   `json:"served"`
	Earlier    []canary.Release  `json:"earlier"` // were served
	RolledBack []canary.Rollback `json:"rolled_back"`
}

// release is a release that is loaded.
type release struct {
	canary.Release
	version *repository.Version
	free    func() // lets sweep remove its copy
}

func (f *Follower) folder() string {
	sum := sha256.Sum256([]byte(f.Tag.String()))
	return filepath.Join(f.State, fmt.Sprintf("%s-%x", f.Model(), sum[:6]))
}

// copyOf is the folder around a release's bundle.
func (f *Follower) copyOf(r canary.Release) string {
	return filepath.Join(f.folder(), filepath.Base(strings.ReplaceAll(r.Digest, ":", "-")))
}

// recall reads the memory. A server with keys believes only the rollbacks of one that had none.
func (f *Follower) recall() (memory, error) {
	var m memory
	if err := disk.Private(f.folder()); err != nil {
		return m, err
	}
	path := filepath.Join(f.folder(), stateFile)
	text, err := os.ReadFile(path)
	if err == nil {
		if err = json.Unmarshal(text, &m); err != nil {
			err = fmt.Errorf("%s is damaged: remove it, which forgets its rollbacks: %w", path, err)
		}
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	verified := len(f.Loader.Keys()) > 0
	if verified && !m.Verified {
		m = memory{RolledBack: m.RolledBack}
	}
	m.Follows, m.Verified = f.Tag.String(), verified
	return m, nil
}

func (f *Follower) remembered() memory {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.memory
}

// remember changes the memory and writes it. If that fails, the change holds until the server ends.
func (f *Follower) remember(ctx context.Context, change func(*memory)) {
	f.mu.Lock()
	change(&f.memory)
	f.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	if err := f.write(ctx); err != nil {
		f.Loader.Say(fmt.Sprintf("warning: %s: a restart will not know how the rollout stands: %v", f.Model(), err))
	}
}

// write keeps the rollbacks and the newer record that another server with the same folder has written.
func (f *Follower) write(ctx context.Context) error {
	unlock, err := disk.Lock(ctx, f.folder(), nil)
	if err != nil {
		return err
	}
	defer unlock()
	theirs, err := f.recall()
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
	text, _ := json.MarshalIndent(m, "", "  ") // strings, numbers and times always have a form
	return disk.Replace(filepath.Join(f.folder(), stateFile), disk.Text(string(text)+"\n"))
}

// obtain loads a release from its copy, which it pulls first if there is no sound one.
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
	if _, err := signature.Verify(dir, nil); err != nil { // a sound copy stays, in case that the keys are wrong
		if err := os.RemoveAll(dir); err != nil {
			return nil, err
		}
	}
	if _, _, err := registry.Pull(ctx, f.Tag.At(wanted.Digest), dir, true, f.Loader.Keys()); err != nil {
		return nil, err
	}
	return f.Loader.Load(dir, wanted.Version)
}

// sweep removes the copies that no server uses, but for the last good one.
func (f *Follower) sweep() {
	good := f.remembered().Served
	entries, _ := os.ReadDir(f.folder()) // what stays only takes room
	for _, e := range entries {
		if dir := filepath.Join(f.folder(), e.Name()); e.IsDir() && (good == nil || dir != f.copyOf(*good)) {
			disk.RemoveUnused(dir)
		}
	}
}
