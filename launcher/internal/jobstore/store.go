package jobstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/private"
)

// A Store is the directory in which one host of one cluster stores detached jobs. Only its owner can read it.
//
//	ID/lock         locked by the job's coordinator replica
//	ID/spec         how the job was started
//	ID/files/       its program and files, by digest
//	ID/record.json  written last
//	ID.ended        replaces the directory once the job has ended permanently
type Store string

const (
	lockFile    = "lock"
	specFile    = "spec"
	recordFile  = "record.json"
	filesFolder = "files"
	endedSuffix = ".ended"

	maxEnded   = 1000 // number of ended jobs to remember
	lockWithin = time.Second
	lockPoll   = 10 * time.Millisecond
)

// ErrTaken means that a job's stored record can't be locked: another coordinator replica holds the lock, the job
// has ended, or a later attempt to resume it has already begun.
var ErrTaken = errors.New("the job has ended or has another coordinator")

// Folder returns the directory that holds the job stores of all hosts of a cluster. state is gorun's state
// directory, and cluster is the cluster's ID. Folder returns "" if state is empty.
func Folder(state, cluster string) string {
	if state == "" {
		return ""
	}
	return filepath.Join(state, "detached", cluster)
}

// Open returns the job store of one host. folder is the cluster's directory (see [Folder]), which several hosts may
// share. Open does not access the disk.
func Open(folder, host string) Store {
	if folder == "" {
		return ""
	}
	return Store(filepath.Join(folder, host))
}

// ReportAll returns the reports of all stores under a state directory, keyed by host.
func ReportAll(state string) map[string]Report {
	all := map[string]Report{}
	if state == "" {
		return all
	}
	stores, _ := fs.Glob(os.DirFS(Folder(state, "")), "*/*") // the pattern is valid
	for _, name := range stores {
		r, was := Store(Folder(state, name)).Report(), all[filepath.Base(name)]
		all[filepath.Base(name)] = Report{append(was.Copies, r.Copies...), append(was.Ended, r.Ended...)}
	}
	return all
}

func (s Store) path(id string, names ...string) string {
	return filepath.Join(append([]string{string(s), id}, names...)...)
}

// Report lists the job records in the store and the IDs of the jobs that have ended. Unreadable records are
// omitted.
func (s Store) Report() (r Report) {
	entries, _ := os.ReadDir(string(s)) // a missing directory has no records
	for _, e := range entries {
		if id, ended := strings.CutSuffix(e.Name(), endedSuffix); ended {
			r.Ended = append(r.Ended, id)
		} else if record, ok := s.read(id); ok {
			r.Copies = append(r.Copies, Copy{record, s.locked(id)})
		}
	}
	return r
}

func (s Store) read(id string) (r Record, ok bool) {
	data, err := os.ReadFile(s.path(id, recordFile))
	return r, err == nil && json.Unmarshal(data, &r) == nil && r.Format <= Format && r.ID == id
}

func (s Store) locked(id string) bool {
	f, err := os.Open(s.path(id, lockFile))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // also releases the lock
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

// Spec returns a job's launch specification and the paths of its files.
func (s Store) Spec(id string) (spec []byte, files []string, err error) {
	if spec, err = os.ReadFile(s.path(id, specFile)); err != nil {
		return nil, nil, err
	}
	entries, err := os.ReadDir(s.path(id, filesFolder))
	for _, e := range entries {
		files = append(files, s.path(id, filesFolder, e.Name()))
	}
	return spec, files, err
}

// A Held is an exclusive lock on one job's entry in a [Store]. A coordinator replica holds it while it runs, and
// writes the job's record through it.
type Held struct {
	store Store
	id    string
	lock  *os.File
}

// Hold locks the store's entry for the job with the given ID. attempt is the caller's resume attempt (see
// [Record]). Hold returns ErrTaken if another process holds the lock, if the job has ended, or if the stored record
// belongs to a later attempt.
func (s Store) Hold(id string, attempt int) (*Held, error) {
	if s == "" {
		return nil, errors.New("no state directory; set HOME or XDG_STATE_HOME for the agent")
	}
	if !filepath.IsLocal(id) || filepath.Base(id) != id {
		return nil, fmt.Errorf("invalid job ID %q", id)
	}
	h := &Held{store: s, id: id}
	tick := time.NewTicker(lockPoll)
	defer tick.Stop()
	for began := time.Now(); h.lock == nil; { // retry, because Report takes the lock briefly
		if err := h.tryLock(); err != nil {
			return nil, err
		}
		if h.lock == nil && (<-tick.C).Sub(began) > lockWithin {
			return nil, ErrTaken
		}
	}
	if _, err := os.Stat(s.path(id + endedSuffix)); err == nil {
		h.Remove()
		return nil, ErrTaken
	}
	if r, ok := s.read(id); ok && r.Attempt > attempt {
		h.Release()
		return nil, ErrTaken
	}
	return h, nil
}

// tryLock tries once to lock the job's lock file, and sets h.lock on success. It is not an error if another process
// has the lock.
func (h *Held) tryLock() error {
	if err := os.MkdirAll(h.store.path(h.id, filesFolder), 0o700); err != nil {
		return err
	}
	path := h.store.path(h.id, lockFile)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	if private.Lock(f) == nil {
		opened, _ := f.Stat()
		if now, err := os.Stat(path); err == nil && os.SameFile(opened, now) { // otherwise the previous holder removed the file
			h.lock = f
			return nil
		}
	}
	return f.Close()
}

// Keep durably stores the job's launch specification and files. Each file's base name must be its digest.
func (h *Held) Keep(spec []byte, files []string) error {
	for _, from := range files {
		if err := keepFile(from, h.store.path(h.id, filesFolder, filepath.Base(from))); err != nil {
			return err
		}
	}
	if err := atomicfile.WriteBytes(h.store.path(h.id, specFile), atomicfile.Options{}, spec); err != nil {
		return err
	}
	err := atomicfile.SyncDir(h.store.path(h.id, filesFolder))
	for dir, up := string(h.store), 0; up < 4; dir, up = filepath.Dir(dir), up+1 { // any of these directories may be new
		err = errors.Join(err, atomicfile.SyncDir(dir))
	}
	return err
}

// keepFile hard-links a file, or copies it if it is on another file system.
func keepFile(from, to string) error {
	if err := os.Link(from, to); err == nil || errors.Is(err, fs.ErrExist) { // the name is a digest, so an existing file is identical
		return flush(to)
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // opened read-only
	return atomicfile.Write(to, atomicfile.Options{}, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}

// Write durably replaces the job's record with r, after setting its Format, Written and PID fields.
func (h *Held) Write(r Record) error {
	r.Format, r.Written, r.PID = Format, time.Now(), os.Getpid()
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return atomicfile.WriteBytes(h.store.path(h.id, recordFile), atomicfile.Options{}, data)
}

// End marks the job as permanently ended, removes its record and files, and releases the lock.
func (h *Held) End() error {
	err := atomicfile.WriteBytes(h.store.path(h.id+endedSuffix), atomicfile.Options{}, nil)
	h.Remove()
	h.store.forget()
	return err
}

// Remove removes the record and files without marking the job as ended, and releases the lock.
func (h *Held) Remove() {
	_ = os.Remove(h.store.path(h.id, recordFile)) // first, so that a record never exists without its files
	_ = os.RemoveAll(h.store.path(h.id))          // on failure, Sweep cleans up later
	h.Release()
}

// Release releases the lock and keeps the record.
func (h *Held) Release() { _ = h.lock.Close() } // nothing was written to it

// Sweep removes the job directories that coordinator replicas left in the store when they died before writing a
// record.
func (s Store) Sweep() {
	entries, _ := os.ReadDir(string(s)) // a missing directory has nothing to remove
	for _, e := range entries {
		unrecorded := func() bool {
			_, err := os.Stat(s.path(e.Name(), recordFile))
			return errors.Is(err, fs.ErrNotExist)
		}
		if !e.IsDir() || !unrecorded() || s.locked(e.Name()) {
			continue
		}
		switch h, err := s.Hold(e.Name(), 0); {
		case err != nil:
		case unrecorded():
			h.Remove()
		default:
			h.Release()
		}
	}
}

// forget removes the oldest ID.ended marker files, so that at most maxEnded remain.
func (s Store) forget() {
	entries, _ := os.ReadDir(string(s)) // on failure, this is retried when the next job ends
	var ended []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), endedSuffix) {
			ended = append(ended, info)
		}
	}
	slices.SortFunc(ended, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range ended[min(len(ended), maxEnded):] {
		_ = os.Remove(s.path(old.Name()))
	}
}

// flush syncs a file's contents to disk.
func flush(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
