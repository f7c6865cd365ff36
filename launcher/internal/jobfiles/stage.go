package jobfiles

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

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/transfer"
	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/process"
)

// A Stager provides what a job's ranks need on this host: the program, its script, input files and a working
// directory. A file that is identical to the launcher's and has the same path is used in place, so that the program
// finds its modules, virtual environment and libraries. Other files are fetched once per host.
type Stager struct {
	folder   string // the job's directory on this host
	cache    string // directory that caches programs across jobs; "" for none
	fetch    func(digest string, w io.Writer) error
	progress io.Writer // counts the fetched bytes

	tasks map[string]*control.Task // by digest
	found map[string]os.FileInfo   // local files that matched the launcher's digest, by path
	given map[string]supplied      // files placed in the job's working directory
	work  string                   // the job's working directory, once it is populated
}

// NewStager returns a Stager that puts files into folder, a directory from NewDir. It keeps programs in the directory
// cache, unless that is "". fetch downloads the launcher's file with the given digest.
func NewStager(folder, cache string, fetch func(digest string, w io.Writer) error) *Stager {
	return &Stager{folder: folder, cache: cache, fetch: fetch, progress: io.Discard, tasks: map[string]*control.Task{}, found: map[string]os.FileInfo{}, given: map[string]supplied{}}
}

// WorkDir returns the temporary working directory that Stage has created for the ranks, or "" if there is none.
func (s *Stager) WorkDir() string { return s.work }

// Stage makes a job's program and files available on this host, and returns the process spec for starting a rank.
// digest identifies the control.Task that lists them.
func (s *Stager) Stage(digest string) (o process.Spec, err error) {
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

// program returns the path of the executable on this host.
func (s *Stager) program(t *control.Task) (string, error) {
	if filepath.IsAbs(t.Path) && s.same(t.Path, t.Digest, t.Held) {
		if path, err := exec.LookPath(t.Path); err == nil { // checks that it is executable
			return path, nil
		}
	}
	if t.Name == "" {
		return s.copied(t.Digest, filepath.Base(t.Path))
	}
	path, err := exec.LookPath(t.Name)
	if err != nil {
		return "", fmt.Errorf("%s: not in PATH on that host: install it, or give gorun its path", t.Name)
	}
	return path, nil
}

// args returns the program's arguments, with the script's path on this host.
func (s *Stager) args(t *control.Task, dir string) ([]string, error) {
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
		if err := s.put(t.ScriptDigest, path, 0o700); err != nil { // next to the job's files, which it may import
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

// same reports whether the file at path has the given digest, so that it can be used instead of a copy from the
// launcher. The parameter "held" selects what happens if a file that matched earlier has since been modified. If it
// is true, the file is hashed again. If it is false, the file still counts as matching, so ranks that start later
// use the modified file, as they would on the launcher's host.
func (s *Stager) same(path, digest string, held bool) bool {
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

// copied returns the path of a local copy of one of the launcher's files. Copies are cached by digest.
func (s *Stager) copied(digest, name string) (string, error) {
	cache := s.cache
	if cache == "" {
		cache = filepath.Join(s.folder, copiesFolder)
	}
	path := filepath.Join(cache, digest, name)
	if _, err := os.Stat(path); err == nil {
		now := time.Now()
		_ = os.Chtimes(filepath.Dir(path), now, now) // at worst it expires and is fetched again
		return path, nil
	}
	pruneCache(cache, time.Now().Add(-programAge))
	if err := s.put(digest, path, 0o700); err != nil {
		return "", fmt.Errorf("program %s: %w", name, err)
	}
	return path, nil
}

// workdir returns the ranks' working directory, creating and populating it if needed.
func (s *Stager) workdir(t *control.Task) (string, error) {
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
			return "", fmt.Errorf("file %q: is outside the job's directory", f.Name)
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
	for _, f := range t.Files { // create links last, so that nothing is written through them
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

// record notes the files that gorun placed in the working directory, to distinguish them from files that ranks
// write.
func (s *Stager) record(files []control.File) error {
	for _, f := range files {
		name := filepath.Join(ranksFolder, f.Name)
		if info, err := os.Lstat(filepath.Join(s.folder, name)); err == nil && !info.IsDir() {
			s.given[name] = supplied{Digest: f.Digest, Bytes: info.Size(), Modified: info.ModTime().UnixNano()}
		}
	}
	return withSpaceAdvice(writeSupplied(s.folder, s.given))
}

// ReportProgress makes the next call of Stage or FetchAll send its progress to the launcher, if it is slow. member is
// the worker process on host that needs the files, if any.
func (s *Stager) ReportProgress(host, member string, news func(control.AgentNews) error) {
	report := func(line string) {
		_ = news(control.AgentNews{Fetching: &control.AgentFetching{Member: member, Line: line}}) // the download fails too
	}
	s.progress = transfer.BeginQuiet(report, "sending the job's files to "+host, 0)
}

// fetchAtOnce is the number of files that an agent fetches from the launcher concurrently. Most files are small, so
// latency dominates.
const fetchAtOnce = 16

// put fetches one of the launcher's files and stores it at path atomically.
func (s *Stager) put(digest, path string, mode os.FileMode) error {
	dir := filepath.Dir(path)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return withSpaceAdvice(err)
	}
	// Later jobs trust the files in the cache. All others end with this job, which waits for them.
	o := atomicfile.Options{Perm: 0o600, TempPrefix: ".fetch-", Durability: atomicfile.SyncNone}
	if s.cache != "" && filepath.Dir(dir) == filepath.Clean(s.cache) {
		o.Durability = atomicfile.SyncContents
	}
	f, err := atomicfile.Create(dir, o)
	if err != nil {
		return withSpaceAdvice(err)
	}
	defer f.Discard()
	err = s.fetch(digest, io.MultiWriter(f.File, s.progress))
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Seal()
	}
	if err == nil { // backdate it, so that a rank's write changes the mtime even at coarse resolution
		err = os.Chtimes(f.Name(), time.Time{}, time.Now().Add(-2*time.Second))
	}
	if err == nil {
		err = f.Commit(path)
	}
	return withSpaceAdvice(err)
}

// withSpaceAdvice adds advice to err if it is a disk-full error. The advice says "that host", because the user reads
// the error on the launcher's host.
func withSpaceAdvice(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: free some space on that host", err)
	}
	return err
}

// FetchAll fetches the task with the given digest (see control.Task) and every file that it names, and returns their
// local paths. A coordinator replica uses it so that it can serve the files to agents.
func (s *Stager) FetchAll(digest string) (paths []string, err error) {
	path := filepath.Join(s.folder, digest)
	if err := s.put(digest, path, 0o600); err != nil {
		return nil, err
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only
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
