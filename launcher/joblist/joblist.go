// Package joblist (implementation detail) maintains the list of jobs running on a host, which gorun ps reads. The list
// is a directory that only the jobs' user can read.
package joblist

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
	"github.com/gorun-ml/gorun/launcher/private"
)

// An Entry describes a running job. Its file has mode 0600, and is locked for as long as the launcher runs.
type Entry struct {
	Job     string    `json:"job"`
	PID     int       `json:"pid"`
	Broker  string    `json:"broker"` // comma-separated host:port addresses
	Seed    string    `json:"seed"`   // seed of the key that authenticates to the broker
	Started time.Time `json:"started"`
	Command string    `json:"command"`
	Folder  string    `json:"folder"` // the job's temporary directory, removed here if the launcher was killed

	Keeper string `json:"keeper,omitempty"` // the coordinator replica's host, for a detached job

	User     string `json:"user,omitempty"`     // the job's owner
	Launcher string `json:"launcher,omitempty"` // the launcher's host, if another host lists the job
	Agents   string `json:"agents,omitempty"`   // comma-separated addresses of agents in the job's cluster
}

// file returns the entry's file name.
func (e Entry) file() string {
	if e.Keeper != "" {
		return e.Job + "@" + e.Keeper + ".json"
	}
	return e.Job + ".json"
}

// String returns the job's name and PID. It omits Seed, to keep that secret out of logs.
func (e Entry) String() string { return fmt.Sprintf("job %s (pid %d)", e.Job, e.PID) }

// Held is a launcher's lock on its job's entry in the list of running jobs. A nil Held is valid and does nothing.
type Held struct {
	path string
	f    *os.File // nil once it is off the list
}

// Enter lists a job in dir, and removes the stale entries of killed launchers.
func Enter(dir string, e Entry) (*Held, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := private.Folder(dir); err != nil {
		return nil, err
	}
	scan(dir)
	data, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	// Lock the file before naming it, so that it never looks stale.
	f, err := atomicfile.Create(dir, atomicfile.Options{Perm: 0o600, Durability: atomicfile.SyncNone, KeepOpen: true})
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, e.file())
	err = private.Lock(f.File)
	if err == nil {
		_, err = f.Write(data)
	}
	if err == nil {
		err = f.Commit(path)
	}
	if err != nil {
		f.Discard()
		return nil, err
	}
	return &Held{path, f.File}, nil
}

// Leave removes the job from the list. It is idempotent.
func (h *Held) Leave() {
	if h == nil || h.f == nil {
		return
	}
	_ = os.Remove(h.path) // on failure, the next scan removes it
	_ = h.f.Close()
	h.f = nil
}

// Read returns the jobs listed in dir, ordered by start time. A missing directory is an empty list.
func Read(dir string) ([]Entry, error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err := private.Folder(dir); err != nil {
		return nil, err
	}
	return scan(dir), nil
}

// scan reads the list and removes entries that are no longer locked.
func scan(dir string) []Entry {
	names, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return nil
	}
	var all []Entry
	for _, name := range names {
		f, err := os.Open(name)
		if err != nil {
			continue // it has just ended
		}
		var e Entry
		bad := json.NewDecoder(io.LimitReader(f, 1<<20)).Decode(&e)
		if private.Lock(f) == nil { // its launcher is gone
			_ = os.Remove(name)
			if bad == nil && strings.HasPrefix(filepath.Base(e.Folder), "gorun-"+e.Job+"-") {
				_ = os.RemoveAll(e.Folder)
			}
		} else if bad == nil {
			all = append(all, e)
		}
		_ = f.Close() // read-only
	}
	slices.SortFunc(all, func(a, b Entry) int { return cmp.Or(a.Started.Compare(b.Started), cmp.Compare(a.Job, b.Job)) })
	// One entry per job, even with several replicas.
	return slices.CompactFunc(all, func(a, b Entry) bool { return a.Job == b.Job && a.Seed == b.Seed })
}

// From returns a copy of the entry for use on another host, which reaches the launcher's host at addr. Wildcard
// broker addresses are replaced with addr.
func (e Entry) From(addr string) Entry {
	brokers := strings.Split(e.Broker, ",")
	for i, b := range brokers {
		if host, port, err := net.SplitHostPort(b); err == nil && net.ParseIP(host).IsUnspecified() {
			brokers[i] = net.JoinHostPort(addr, port)
		}
	}
	e.Broker = strings.Join(brokers, ",")
	return e
}

// Local reports whether the job's brokers only listen on loopback addresses.
func (e Entry) Local() bool {
	for b := range strings.SplitSeq(e.Broker, ",") {
		host, _, err := net.SplitHostPort(b)
		if err == nil && !net.ParseIP(host).IsLoopback() {
			return false
		}
	}
	return true
}
