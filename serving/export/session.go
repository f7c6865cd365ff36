package export

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Session is what is asked of a worker.Session that has trained a network.
type Session interface {
	Rank() int
	Trained() []checkpoint.Tensor
	Provenance() map[string]string
	Summary(format string, args ...any)
}

// FromSession saves what s has trained, on rank 0 only, and tells the job's last line. t's
// Tensors are the session's, and its Provenance is added to what the session and the program's
// build know. If the world changes while it is saved, the ranks come here again: what this run
// has saved already makes no second version.
func FromSession(s Session, dir string, t Trained) error {
	if !exports(s) {
		return nil
	}
	t.Tensors = s.Trained()
	if err := ended(s); err != nil {
		return err
	}
	provenance := s.Provenance()
	maps.Copy(provenance, t.provenance())
	t.Provenance, t.Digest = provenance, nil
	return once(s, dir, provenance, func() (int, error) { return Save(dir, t) })
}

// Finished is FromSession for a model that is a graph already. v's Provenance is added to what the
// session and the program's build know.
func Finished(s Session, dir string, v bundle.Version) error {
	if !exports(s) {
		return nil
	}
	if err := ended(s); err != nil {
		return err
	}
	provenance := s.Provenance()
	build(provenance)
	maps.Copy(provenance, v.Provenance)
	v.Provenance = provenance
	return once(s, dir, provenance, func() (int, error) { return bundle.Write(dir, v) })
}

// ended returns the error that has ended the session, if any. A stop or a resize ends a loop over Steps
// early, and what it has trained by then must not be published.
func ended(s Session) error {
	if failed, ok := s.(interface{ Err() error }); ok {
		return failed.Err()
	}
	return nil
}

// exports reports whether this rank writes the bundle: rank 0, unless it repeats finished work or
// the job is a benchmark.
func exports(s Session) bool {
	if job, ok := s.(interface{ Benchmark() bool }); ok && job.Benchmark() {
		return false
	}
	phase, ok := s.(interface{ Replaying() bool })
	return s.Rank() == 0 && !(ok && phase.Replaying())
}

// once calls write unless this run has saved the version already, and tells the job where it is.
func once(s Session, dir string, provenance map[string]string, write func() (int, error)) error {
	version, done, err := saved(dir, provenance)
	if err == nil && !done {
		version, err = write()
	}
	if err == nil {
		err = announce(s, dir, version)
	}
	if err != nil {
		switch disk, onDisk := errors.AsType[*fs.PathError](err); {
		case errors.As(err, new(*checkpoint.IOError)):
		case onDisk:
			err = &checkpoint.IOError{What: "bundle " + dir, Err: disk}
		default:
			err = refusal{err}
		}
		return fmt.Errorf("saving the model: %w", err)
	}
	s.Summary("model saved to %s, version %d", dir, version)
	return nil
}

// announce tells a session that wants to know it, as a worker.Session does, where a version is.
func announce(s Session, dir string, version int) error {
	job, ok := s.(interface{ Exported(folder, sha256 string) })
	if !ok {
		return nil
	}
	dir, err := mirror.Resolve(dir)
	if err == nil && !store.IsAddress(dir) {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return err
	}
	digest, err := bundle.ModelDigest(dir, version)
	if err == nil {
		job.Exported(strings.TrimRight(dir, "/")+"/"+strconv.Itoa(version), digest)
	}
	return err
}

// saved is the newest version of dir if this very run has made it, even if the rank that did so
// was killed before it had ended.
func saved(dir string, p map[string]string) (version int, ok bool, err error) {
	if dir, err = mirror.Resolve(dir); err != nil {
		return 0, false, fmt.Errorf("bundle %w", err)
	}
	if !store.IsAddress(dir) {
		if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
			return 0, false, nil
		}
		if err := bundle.Finish(dir); err != nil {
			return 0, false, err
		}
	}
	numbers, err := bundle.Versions(dir)
	if err != nil || len(numbers) == 0 {
		return 0, false, err
	}
	version = numbers[len(numbers)-1]
	before, err := bundle.Provenance(dir, version)
	return version, p["run"] != "" && before["run"] == p["run"] && before["steps"] == p["steps"], err
}

// provenance is what the program knows: its data, the source it was built from, where git knew,
// and what it says itself.
func (t *Trained) provenance() map[string]string {
	p := make(map[string]string)
	build(p)
	if t.Digest != nil {
		p["data"] = t.Digest()
	}
	maps.Copy(p, t.Provenance)
	return p
}

func build(p map[string]string) {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return
	}
	p["program"], p["go"] = info.Path, info.GoVersion
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			p[bundle.Revision] = s.Value
		case s.Key == "vcs.modified" && s.Value == "true":
			p["modified"] = "files that were not committed"
		}
	}
}
