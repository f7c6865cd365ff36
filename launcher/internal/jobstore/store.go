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

	"github.com/gorun-ml/gorun/internal/disk"
	"github.com/gorun-ml/gorun/launcher/private"
)

// Store is the folder in which one host of one cluster keeps detached jobs. Only its user can read it.
//
//	ID/lock         locked by the job's keeper
//	ID/spec         how the job was started
//	ID/files/       its program and files, by digest
//	ID/record.json  written last
//	ID.ended        replaces the folder when the job has ended for good
type Store string

const (
	lockFile    = "lock"
	specFile    = "spec"
	recordFile  = "record.json"
	filesFolder = "files"
	endedSuffix = ".ended"

	mostEnded  = 1000 // jobs that are remembered
	lockWithin = time.Second
	lockLook   = 10 * time.Millisecond
)

// ErrTaken means that another keeper holds a job's record, or that the job has moved on.
var ErrTaken = errors.New("the job has ended or has other keepers")

// Folder returns where a cluster's hosts have their stores below a state folder, or "" if there is none.
func Folder(state, cluster string) string {
	if state == "" {
		return ""
	}
	return filepath.Join(state, "detached", cluster)
}

// Open returns a host's store in a cluster's Folder. Hosts may share a state folder.
func Open(folder, host string) Store {
	if folder == "" {
		return ""
	}
	return Store(filepath.Join(folder, host))
}

// ReportAll returns the reports of all stores below a state folder, by host.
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

// Report returns what the store contains. Records that can't be read are left out.
func (s Store) Report() (r Report) {
	entries, _ := os.ReadDir(string(s)) // without a folder there are none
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
	defer func() { _ = f.Close() }() // which unlocks it
	return syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil
}

// Spec returns how a job was started, and the paths of its files.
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

// Held is a job's record while this process has its lock.
type Held struct {
	store Store
	id    string
	lock  *os.File
}

// Hold locks a job's record. It fails with ErrTaken if another process has the lock, if the job has ended, or if
// the record is of a later attempt than the given one.
func (s Store) Hold(id string, attempt int) (*Held, error) {
	if s == "" {
		return nil, errors.New("there is no state folder: set HOME or XDG_STATE_HOME for the agent")
	}
	if !filepath.IsLocal(id) || filepath.Base(id) != id {
		return nil, fmt.Errorf("%q is not the ID of a job", id)
	}
	h := &Held{store: s, id: id}
	tick := time.NewTicker(lockLook)
	defer tick.Stop()
	for began := time.Now(); h.lock == nil; { // Report takes the lock for a moment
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

// tryLock sets h.lock, unless another process has the lock.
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
		if now, err := os.Stat(path); err == nil && os.SameFile(opened, now) { // else its last holder has removed it
			h.lock = f
			return nil
		}
	}
	return f.Close()
}

// Keep makes durable how the job was started, and its files, whose names are their digests.
func (h *Held) Keep(spec []byte, files []string) error {
	for _, from := range files {
		if err := keepFile(from, h.store.path(h.id, filesFolder, filepath.Base(from))); err != nil {
			return err
		}
	}
	if err := replace(h.store.path(h.id, specFile), spec); err != nil {
		return err
	}
	err := flush(h.store.path(h.id, filesFolder))
	for dir, up := string(h.store), 0; up < 4; dir, up = filepath.Dir(dir), up+1 { // these may all be new
		err = errors.Join(err, flush(dir))
	}
	return err
}

// keepFile links a file, or copies it if it is on another file system.
func keepFile(from, to string) error {
	if err := os.Link(from, to); err == nil || errors.Is(err, fs.ErrExist) { // its name is its digest
		return flush(to)
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read from
	return disk.Replace(to, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
}

// Write makes a record durable.
func (h *Held) Write(r Record) error {
	r.Format, r.Written, r.PID = Format, time.Now(), os.Getpid()
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return replace(h.store.path(h.id, recordFile), data)
}

// End notes that the job has ended for good, removes its record and files, and releases the lock.
func (h *Held) End() error {
	err := replace(h.store.path(h.id+endedSuffix), nil)
	h.Remove()
	h.store.forget()
	return err
}

// Remove removes the record and the files without a claim about the job, and releases the lock.
func (h *Held) Remove() {
	_ = os.Remove(h.store.path(h.id, recordFile)) // first, so that no record lacks its files
	_ = os.RemoveAll(h.store.path(h.id))          // else Sweep does
	h.Release()
}

// Release releases the lock, and leaves the record.
func (h *Held) Release() { _ = h.lock.Close() } // nothing was written to it

// Sweep removes what keepers have left that died before they wrote a record.
func (s Store) Sweep() {
	entries, _ := os.ReadDir(string(s)) // without a folder there is nothing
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

// forget removes the oldest notes of jobs that have ended.
func (s Store) forget() {
	entries, _ := os.ReadDir(string(s)) // else the next job's end does
	var ended []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil && strings.HasSuffix(e.Name(), endedSuffix) {
			ended = append(ended, info)
		}
	}
	slices.SortFunc(ended, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range ended[min(len(ended), mostEnded):] {
		_ = os.Remove(s.path(old.Name()))
	}
}

func replace(path string, data []byte) error {
	err := disk.Replace(path, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
	if err != nil {
		return err
	}
	return flush(filepath.Dir(path))
}

// flush makes a file's content, or the names in a folder, durable.
func flush(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
