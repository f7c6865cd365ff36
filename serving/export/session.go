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

	"github.com/gorun-ml/gorun/internal/control/currentjob"
	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// Session is the subset of worker.Session that exporting needs.
type Session interface {
	Rank() int
	Trained() []checkpoint.Tensor
	Provenance() map[string]string
	Summary(format string, args ...any)
}

// FromSession saves the network that s has trained to the bundle in dir, and reports this in the job's summary
// line. Only rank 0 writes. The weights come from the session, so t.Tensors is ignored. The saved provenance
// combines t.Provenance with that of the session and of the program's build.
//
// If a rank fails or the job is resized during the save, the ranks call FromSession again. A model that this run
// has already saved is not saved twice.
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
	return once(s, dir, provenance, func() (int, error) { return t.write(dir) })
}

// Finished saves a model that is already an ONNX graph to the bundle dir, in the same way as [FromSession].
// v.Provenance is added to the provenance from the session and the program's build.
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

// ended returns the error that ended the session, if any. A stop or resize ends a loop over Steps early, and the
// partially trained model must not be published.
func ended(s Session) error {
	if failed, ok := s.(interface{ Err() error }); ok {
		return failed.Err()
	}
	return nil
}

// exports reports whether this rank writes the bundle. Only rank 0 does. It does not if the job is a benchmark, or
// if it is catching up by repeating work that the job has already finished (see worker.Session.Replaying).
func exports(s Session) bool {
	if job, ok := s.(interface{ Benchmark() bool }); ok && job.Benchmark() || currentjob.InBenchmark() {
		return false
	}
	phase, ok := s.(interface{ Replaying() bool })
	return s.Rank() == 0 && !(ok && phase.Replaying())
}

// once calls write to save a bundle version, unless this run has already saved one at the same step. It then
// reports the version's location to the job.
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
			err = permanentError{err}
		}
		return fmt.Errorf("saving the model: %w", err)
	}
	s.Summary("model saved to %s, version %d", dir, version)
	return nil
}

// announce reports the location and digest of a saved bundle version to the session, if the session has an Exported
// method, as worker.Session does.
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

// saved returns the newest version of the bundle dir, and reports whether it was saved by the run and at the step
// that the provenance p names. It first completes any write that a killed rank had fully staged.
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

// provenance returns the program's own provenance: the data digest, the build information with the git revision if
// known, and t.Provenance.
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
