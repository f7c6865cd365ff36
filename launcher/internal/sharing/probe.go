// Package sharing gives a job's owner and its ranks access to each other's files.
//
// On a shared cluster, ranks and coordinators run as the agents' user, who may not be the job's owner. They must be
// able to write the job's results, and the owner must be able to read them. Both are arranged before ranks start:
//
//	launcher  puts a marker file in the checkpoint directory
//	agents    report the marker's owner, and their own permissions there
//	launcher  lets their user write to a new directory, or rejects the job
//	ranks     give the marker's owner access to each checkpoint
//
// The marker proves that both sides see the same directory. Equal paths or user IDs don't.
package sharing

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/access"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A Probe asks an agent to check its access to the checkpoint directory.
type Probe struct {
	Dir     string `json:"dir"`
	Marker  string `json:"marker,omitempty"` // path; "" if the launcher may not write there
	UID     int    `json:"uid"`              // the launcher's user ID
	Resumes bool   `json:"resumes,omitempty"`

	empty bool // the directory had no files
}

// Permission bits of access(2).
const (
	mayRead  = 4
	mayWrite = 2
	mayEnter = 1
)

// NewProbe creates a marker file in the checkpoint directory, if it can. resumes reports whether the ranks will read
// the checkpoints that are there. The caller must call Close.
func NewProbe(dir string, resumes bool) *Probe {
	p := &Probe{Dir: dir, UID: os.Geteuid(), Resumes: resumes}
	files, err := os.ReadDir(dir)
	p.empty = err == nil && len(files) == 0
	if f, err := os.CreateTemp(dir, ".owner-*"); err == nil {
		p.Marker = f.Name()
		_ = f.Close() // nothing was written
	}
	return p
}

// Close removes the marker file.
func (p *Probe) Close() {
	_ = os.Remove(p.Marker) // at worst an empty hidden file remains
}

// Answer returns this process's access to the job's checkpoint directory. It returns the zero value if the process
// runs as the job's owner, or if this host doesn't share the directory. p may be nil.
func (p *Probe) Answer() control.FolderAccess {
	if p == nil || p.UID == os.Geteuid() {
		return control.FolderAccess{}
	}
	a := control.FolderAccess{User: access.Name(os.Geteuid()), UID: os.Geteuid(), Owner: p.UID}
	path := p.Marker
	if path == "" {
		path = p.Dir
	}
	info, err := os.Stat(path)
	a.Hidden = errors.Is(err, fs.ErrPermission)
	if a.Hidden {
		return a
	}
	if err == nil && p.Marker != "" {
		a.Owner = ownerOf(info)
	}
	if err != nil || a.Owner == a.UID {
		return control.FolderAccess{}
	}
	a.Writes = syscall.Access(p.Dir, mayRead|mayWrite|mayEnter) == nil
	steps, _ := os.ReadDir(p.Dir) // Writes is false if this fails
	for _, step := range steps {
		if p.Resumes && step.IsDir() && isStepFolder(step.Name()) &&
			errors.Is(syscall.Access(filepath.Join(p.Dir, step.Name()), mayRead|mayEnter), fs.ErrPermission) {
			a.Closed = step.Name()
		}
	}
	return a
}

func isStepFolder(name string) bool {
	is, _ := filepath.Match("step-[0-9]*", name) // the pattern is valid
	return is
}

func ownerOf(info fs.FileInfo) int {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int(st.Uid)
	}
	return os.Geteuid()
}

// Share sets up the checkpoint directory so that a.User, the user that an agent runs as, can write checkpoints that
// the job's owner can read. It returns "" on success, and otherwise the reason for the failure. It grants access
// only if the directory is empty, because anyone with the cluster's key can act as that user.
func (p *Probe) Share(a control.FolderAccess) (problem string) {
	grant := words.Quote([]string{"setfacl", "-R", "-m", "u:" + a.User + ":rwX", p.Dir})
	switch {
	case a.Hidden:
		return "who can't reach that directory: choose a new one outside your private directories, or an object store"
	case syscall.Access(p.Dir, mayRead|mayEnter) != nil:
		return "and you can't read that directory: choose a new one, or an object store"
	case a.Closed != "":
		return fmt.Sprintf("who can't read %s there: allow it with %s", a.Closed, grant)
	case !a.Writes && (!p.empty || p.Marker == ""):
		return "who can't write there: choose a new directory, or allow it with " + grant
	}
	var err error
	switch {
	case !a.Writes && a.Owner == 0:
		err = access.Give(p.Dir, a.UID)
	case !a.Writes:
		err = access.Allow(p.Dir, a.UID)
	case a.UID != 0 && a.Owner != 0 && p.Marker != "":
		err = access.Allow(p.Marker, a.UID) // ranks will do the same for the owner
	}
	if err != nil {
		return fmt.Sprintf("and the directory can't be shared with that user (%v): "+
			"use a file system with POSIX ACLs or an object store, or start the job as %s", words.Reason(err), a.User)
	}
	return ""
}
