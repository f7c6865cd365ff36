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

// A daemon that is killed leaves job agents behind, with ranks on slots that the next one must not offer.
// So each job agent holds a claim: a file in the runtime folder whose lock it inherits. The lock lives
// exactly as long as the job agent, which the number of a process doesn't prove: numbers are used again.
//
//	h1-5e2a90c1.claims          locked by the daemon, so that no other takes its job agents over
//	h1-5e2a90c1.31415926.claim  locked by a job agent: {"user":"ann","job":"7f3a","slots":4,"lasting":true} {"pid":4711}

// claims are those of one daemon, and of who had its name before. A nil one makes none.
type claims struct {
	dir, owner string
	lock       *os.File
}

// claim is what a job agent has of its host.
type claim struct {
	queue.Hold
	Agent   string `json:"agent,omitempty"` // its name among those of its job
	Lasting bool   `json:"lasting"`
	started

	since time.Time
	path  string
	file  *os.File // until the job agent has it, and where the daemon before this one had started that
}

// started is what is known of a job agent once it is.
type started struct {
	PID int `json:"pid,omitempty"` // 0: the daemon was killed at that moment
}

const (
	claimsBound = time.Second            // for a daemon that was killed to be gone
	claimLook   = 100 * time.Millisecond // between two looks at whether a job agent has ended that is no child
)

// openClaims takes over what a daemon of the same name and cluster has left in the folder.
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
			return nil, nil, errors.Join(fmt.Errorf("another agent %s of this cluster runs on this host", name), c.lock.Close())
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

// add writes a claim down for a job agent that is to inherit its file.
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

// leave leaves the claim to a job agent that has inherited its file.
func (l *claim) leave(pid int) {
	l.PID = pid
	if l.file != nil {
		_ = json.NewEncoder(l.file).Encode(l.started) // without it the slots count all the same
		_ = l.file.Close()
		l.file = nil
	}
}

// agentOf is the name that a job agent's letter gives it.
func agentOf(letter []byte) string {
	var of struct{ Agent, Host string }
	_ = json.Unmarshal(letter, &of) // else it has none
	return cmp.Or(of.Agent, of.Host)
}

// shrink notes that the job agent has fewer slots from now on.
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

// readClaim reads what a job agent has. It was written in parts, of which later ones count.
func readClaim(path string) *claim {
	l := &claim{path: path}
	f, err := os.Open(path)
	if err != nil {
		return l // it has just ended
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

// held says whether the job agent lives, for who has read its claim.
func (l *claim) held() bool { return l.file != nil && private.Lock(l.file) != nil }

// drop removes the claim of a job agent that has ended.
func (l *claim) drop() {
	if l.path != "" {
		_ = os.Remove(l.path) // else the next daemon does
	}
	_ = l.file.Close() // it may be closed, or none
	l.file = nil
}
