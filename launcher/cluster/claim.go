package cluster

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/launcher/private"
	"github.com/gorun-ml/gorun/launcher/queue"
)

// A killed daemon leaves job agents behind, and the next daemon must not offer the slots that their ranks use. Each
// job agent therefore holds a claim, which is a file in the runtime directory whose lock the job agent inherits.
// The lock lasts exactly as long as the job agent. A PID would not prove that the job agent is alive, because PIDs
// are reused.
//
//	h1-5e2a90c1.claims          locked by the daemon, so that no other daemon adopts its job agents
//	h1-5e2a90c1.31415926.claim  locked by a job agent: {"user":"ann","job":"7f3a","slots":4,"lasting":true} {"pid":4711}

// claims manages the files that record which slots the job agents of a daemon hold, including job agents of earlier
// daemons with the same name. A nil *claims writes no files.
type claims struct {
	dir, owner string
	lock       *os.File
}

// A claim is the on-disk record of the slots that a job agent (the process that runs one job's ranks on a host)
// holds. It lets a restarted daemon find out which slots are still in use.
type claim struct {
	queue.Hold
	Agent   string `json:"agent,omitempty"` // the agent's name within its job
	Lasting bool   `json:"lasting"`
	started

	since time.Time
	path  string
	file  *os.File // open until the job agent inherits it, or for an agent adopted from a previous daemon
}

// started holds a job agent's PID. It is appended to the agent's claim file (the record of the slots that it holds)
// once the process has started.
type started struct {
	PID int `json:"pid,omitempty"` // 0 if the daemon was killed before recording it
}

const (
	claimsBound = time.Second            // time to wait for a killed daemon to exit
	claimPoll   = 100 * time.Millisecond // polling interval for the exit of an adopted job agent
)

// openClaims takes the lock on the slot claim files in dir that belong to the given daemon name and cluster key. It
// returns the claims of job agents that a previous daemon left running.
func openClaims(dir, name string, key Key) (c *claims, left []*claim, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, nil, err
	}
	if err := private.Folder(dir); err != nil {
		return nil, nil, err
	}
	c = &claims{dir: dir, owner: name + "-" + hex.EncodeToString(key.derive("gorun cluster claims")[:4])}
	if c.lock, err = os.OpenFile(filepath.Join(dir, c.owner+".claims"), os.O_CREATE|os.O_RDWR, 0o600); err != nil {
		return nil, nil, err
	}
	tick := time.NewTicker(claimsBound / 100)
	defer tick.Stop()
	for began := time.Now(); private.Lock(c.lock) != nil; <-tick.C {
		if time.Since(began) > claimsBound {
			return nil, nil, errors.Join(fmt.Errorf("another agent named %s is already running on this host for this cluster", name), c.lock.Close())
		}
	}
	paths, err := filepath.Glob(filepath.Join(dir, c.owner+".*.claim"))
	if err != nil {
		return nil, nil, errors.Join(err, c.lock.Close())
	}
	for _, path := range paths {
		if l := readClaim(path); l.held() {
			left = append(left, l)
		} else {
			l.drop()
		}
	}
	return c, left, nil
}

func (c *claims) close() {
	if c != nil {
		_ = c.lock.Close() // nothing was written
	}
}

// add writes and locks the file that records a job agent's slots. The job agent inherits the file and its lock.
func (c *claims) add(l *claim) error {
	if c == nil {
		return nil
	}
	f, err := os.CreateTemp(c.dir, c.owner+".*.claim") // 0600
	if err != nil {
		return err
	}
	l.path, l.file = f.Name(), f
	if err = private.Lock(f); err == nil {
		err = json.NewEncoder(f).Encode(l)
	}
	if err != nil {
		l.drop()
	}
	return err
}

// handOver records the PID of the job agent that inherited the claim file, and closes the daemon's descriptor.
func (l *claim) handOver(pid int) {
	l.PID = pid
	if l.file != nil {
		_ = json.NewEncoder(l.file).Encode(l.started) // the slots are counted even without the PID
		_ = l.file.Close()
		l.file = nil
	}
}

// agentOf returns a job agent's name within its job, from the agent's JSON configuration. The name defaults to that
// of the host.
func agentOf(config []byte) string {
	var of struct{ Agent, Host string }
	_ = json.Unmarshal(config, &of) // on error, the name is empty
	return cmp.Or(of.Agent, of.Host)
}

// shrink records the job agent's reduced number of slots.
func (l *claim) shrink(slots int) error {
	l.Slots = slots
	if l.path == "" {
		return nil
	}
	f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(map[string]int{"slots": slots}), f.Close())
}

// readClaim reads a claim file. The file is a sequence of JSON objects, in which later fields override earlier
// ones.
func readClaim(path string) *claim {
	l := &claim{path: path}
	f, err := os.Open(path)
	if err != nil {
		return l // the job agent has just exited
	}
	l.file = f
	if info, err := f.Stat(); err == nil {
		l.since = info.ModTime()
	}
	for d := json.NewDecoder(io.LimitReader(f, maxFrame)); d.Decode(l) == nil; {
		continue
	}
	return l
}

// held reports whether the job agent that owns the claim is alive, by testing the claim file's lock. It is valid
// only for a claim from readClaim.
func (l *claim) held() bool { return l.file != nil && private.Lock(l.file) != nil }

// drop removes the claim of a job agent that has exited.
func (l *claim) drop() {
	if l.path != "" {
		_ = os.Remove(l.path) // on failure, the next daemon removes it
	}
	_ = l.file.Close() // the file may be nil or already closed
	l.file = nil
}
