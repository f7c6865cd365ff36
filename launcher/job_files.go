package launcher

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/checksum"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/process"
)

// supplies is what this host has for a job's ranks: the program, its script, files and the folder
// to run in. What is here under the same path as on the launcher's host is used in place, so that a
// program finds what belongs to it there: modules, a virtual environment, libraries. The rest is
// fetched, once a host.
type supplies struct {
	folder string // of the job on this host
	cache  string // where programs are kept for the next job; "" for nowhere
	fetch  func(digest string, w io.Writer) error

	tasks map[string]*control.Task // by digest
	found map[string]os.FileInfo   // files that were the launcher's when looked at, by path
	given map[string]supplied      // files that were put into the job's own folder
	work  string                   // the job's own folder, once its files are there
}

func newSupplies(folder, cache string, fetch func(digest string, w io.Writer) error) *supplies {
	return &supplies{folder: folder, cache: cache, fetch: fetch, tasks: map[string]*control.Task{}, found: map[string]os.FileInfo{}, given: map[string]supplied{}}
}

// ready has all that a rank needs on this host, and returns how it is started.
func (s *supplies) ready(digest string) (o process.Spec, err error) {
	t := s.tasks[digest]
	if t == nil {
		var text bytes.Buffer
		if err := s.fetch(digest, &text); err != nil {
			return o, err
		}
		if t, err = control.ReadTask(&text); err != nil {
			return o, err
		}
		s.tasks[digest] = t
	}
	o.Env = t.Env
	if o.Path, err = s.program(t); err != nil {
		return o, err
	}
	if o.Dir, err = s.workdir(t); err != nil {
		return o, err
	}
	o.Args, err = s.args(t, o.Dir)
	return o, err
}

// program is what ranks on this host execute.
func (s *supplies) program(t *control.Task) (string, error) {
	if filepath.IsAbs(t.Path) && s.same(t.Path, t.Digest, t.Held) {
		if path, err := exec.LookPath(t.Path); err == nil { // it may be executed here
			return path, nil
		}
	}
	if t.Name == "" {
		return s.copied(t.Digest, filepath.Base(t.Path))
	}
	path, err := exec.LookPath(t.Name)
	if err != nil {
		return "", fmt.Errorf("%s: not in PATH there: install it, or give gorun its path", t.Name)
	}
	return path, nil
}

// args are the program's arguments, with the place of its script on this host.
func (s *supplies) args(t *control.Task, dir string) ([]string, error) {
	if t.ScriptDigest == "" {
		return t.Args, nil
	}
	path := t.Args[t.Script]
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	if s.same(path, t.ScriptDigest, false) {
		return t.Args, nil
	}
	if _, err := os.Lstat(path); dir == s.work && filepath.IsLocal(t.Args[t.Script]) && errors.Is(err, os.ErrNotExist) {
		if err := s.put(t.ScriptDigest, path, 0o700); err != nil { // beside the job's files, which may be its modules
			return nil, err
		}
		return t.Args, s.record([]control.File{{Name: t.Args[t.Script], Digest: t.ScriptDigest}})
	}
	copied, err := s.copied(t.ScriptDigest, filepath.Base(path))
	if err != nil {
		return nil, err
	}
	args := append([]string{}, t.Args...)
	args[t.Script] = copied
	return args, nil
}

// same says whether the file at path is the one with a digest. One that isn't held may change later,
// and is used all the same: so do the ranks of the launcher's host.
func (s *supplies) same(path, digest string, held bool) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	if was := s.found[path]; was != nil && (!held || os.SameFile(was, info) && was.Size() == info.Size() && was.ModTime().Equal(info.ModTime())) {
		return true
	}
	if got, err := checksum.Program(path); err != nil || got != digest {
		return false
	}
	s.found[path] = info
	return true
}

// copied is a copy of one of the launcher's files, which is kept under its digest.
func (s *supplies) copied(digest, name string) (string, error) {
	cache := s.cache
	if cache == "" {
		cache = filepath.Join(s.folder, copiesFolder)
	}
	path := filepath.Join(cache, digest, name)
	if _, err := os.Stat(path); err == nil {
		now := time.Now()
		_ = os.Chtimes(filepath.Dir(path), now, now) // else it may be fetched again in some days
		return path, nil
	}
	tidy(cache, time.Now().Add(-programAge))
	if err := s.put(digest, path, 0o700); err != nil {
		return "", fmt.Errorf("program %s: %w", name, err)
	}
	return path, nil
}

// workdir is the folder to run in.
func (s *supplies) workdir(t *control.Task) (string, error) {
	if len(t.Files) == 0 {
		if info, err := os.Stat(t.Dir); err == nil && info.IsDir() {
			return t.Dir, nil
		}
	}
	if s.work != "" {
		return s.work, nil
	}
	dir := filepath.Join(s.folder, ranksFolder)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	var all errgroup.Group
	all.SetLimit(fetchAtOnce)
	for _, f := range t.Files {
		if !filepath.IsLocal(f.Name) {
			return "", fmt.Errorf("file %q: is outside of the job's folder", f.Name)
		}
		if f.Digest == "" {
			continue
		}
		all.Go(func() error {
			if err := s.put(f.Digest, filepath.Join(dir, f.Name), os.FileMode(f.Mode).Perm()); err != nil {
				return fmt.Errorf("file %q: %w", f.Name, err)
			}
			return nil
		})
	}
	if err := all.Wait(); err != nil {
		return "", err
	}
	for _, f := range t.Files { // links come last: nothing is written through them
		path := filepath.Join(dir, f.Name)
		var err error
		switch {
		case f.Link != "":
			if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
				err = os.Symlink(f.Link, path)
			}
		case f.Digest == "":
			err = os.MkdirAll(path, 0o700)
		}
		if err != nil && !errors.Is(err, os.ErrExist) {
			return "", err
		}
	}
	if err := s.record(t.Files); err != nil {
		return "", err
	}
	s.work = dir
	return dir, nil
}

// record notes files that gorun has put into the ranks' folder, to tell them from those that ranks save.
func (s *supplies) record(files []control.File) error {
	for _, f := range files {
		name := filepath.Join(ranksFolder, f.Name)
		if info, err := os.Lstat(filepath.Join(s.folder, name)); err == nil && !info.IsDir() {
			s.given[name] = supplied{Digest: f.Digest, Bytes: info.Size(), Modified: info.ModTime().UnixNano()}
		}
	}
	return roomThere(writeSupplied(s.folder, s.given))
}

// fetchAtOnce is how many files are fetched at a time: most are small, and cost a round trip.
const fetchAtOnce = 16

// put puts a file of the launcher's at path: whole, or not at all.
func (s *supplies) put(digest, path string, mode os.FileMode) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return roomThere(err)
	}
	f, err := os.CreateTemp(dir, ".fetch-*")
	if err != nil {
		return roomThere(err)
	}
	defer func() { _ = os.Remove(f.Name()) }() // gone already after the rename
	err = s.fetch(digest, f)
	if err == nil {
		err = f.Chmod(mode)
	}
	if bad := f.Close(); err == nil {
		err = bad
	}
	if err == nil { // so that a rank's write changes the time even where file times are coarse
		err = os.Chtimes(f.Name(), time.Time{}, time.Now().Add(-2*time.Second))
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	return roomThere(err)
}

// roomThere adds what to do about a full disk of another host.
func roomThere(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: free some there", err)
	}
	return err
}

// all fetches a task and all that it needs, for a keeper that passes them on, and returns the files.
func (s *supplies) all(digest string) (paths []string, err error) {
	path := filepath.Join(s.folder, digest)
	if err := s.put(digest, path, 0o600); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // only read from
	t, err := control.ReadTask(f)
	if err != nil {
		return nil, err
	}
	paths = []string{path}
	var fetching errgroup.Group
	fetching.SetLimit(fetchAtOnce)
	seen := map[string]bool{}
	for _, digest := range t.Digests() {
		if seen[digest] {
			continue
		}
		seen[digest] = true
		path := filepath.Join(s.folder, digest)
		paths = append(paths, path)
		fetching.Go(func() error { return s.put(digest, path, 0o600) })
	}
	return paths, fetching.Wait()
}

// programCache is where programs are kept for the next job; "" for nowhere.
func programCache() string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return filepath.Join(dir, "gorun", "programs")
}

// programAge is how long a program is kept after its last use.
const programAge = 7 * 24 * time.Hour

// tidy removes programs that were not used since a time.
func tidy(cache string, since time.Time) {
	all, err := os.ReadDir(cache)
	if err != nil {
		return // there is none yet
	}
	for _, d := range all {
		if info, err := d.Info(); err == nil && len(d.Name()) == 64 && info.ModTime().Before(since) {
			_ = os.RemoveAll(filepath.Join(cache, d.Name())) // the next to come tries again
		}
	}
}
