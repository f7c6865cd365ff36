package launcher

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/access"
	"github.com/gorun-ml/gorun/launcher/words"
)

// On a shared cluster, ranks and coordinators run as the agents' user, who may not be the job's owner. They must be
// able to write the job's results, and the owner must be able to read them. Both are arranged before ranks start:
//
//	launcher  puts a marker file in the checkpoint directory
//	agents    report the marker's owner, and their own permissions there
//	launcher  lets their user write to a new directory, or rejects the job
//	ranks     give the marker's owner access to each checkpoint
//
// The marker proves that both sides see the same directory. Equal paths or user IDs don't.

// A folderProbe asks an agent to check its access to the checkpoint directory.
type folderProbe struct {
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

// startProbe creates a marker file in the checkpoint directory and sets l.probe, so that the cluster agents started
// next test their access to that directory. The caller must call done, which removes the marker.
func (l *launch) startProbe() (done func()) {
	if l.Reach.Agents == "" || l.Checkpoint.Dir == "" || l.remoteCheckpoints() {
		return func() {}
	}
	p := &folderProbe{Dir: l.Checkpoint.Dir, UID: os.Geteuid(), Resumes: l.Checkpoint.Resume}
	files, err := os.ReadDir(p.Dir)
	p.empty = err == nil && len(files) == 0
	if f, err := os.CreateTemp(p.Dir, ".owner-*"); err == nil {
		p.Marker = f.Name()
		_ = f.Close() // nothing was written
	}
	l.probe = p
	return func() {
		_ = os.Remove(p.Marker) // at worst an empty hidden file remains
		l.probe = nil
	}
}

// answer returns this process's access to the job's checkpoint directory. It returns the zero value if the process
// runs as the job's owner, or if this host doesn't share the directory.
func (p *folderProbe) answer() control.FolderAccess {
	if p == nil || p.UID == os.Geteuid() {
		return control.FolderAccess{}
	}
	a := control.FolderAccess{User: access.Name(os.Geteuid()), UID: os.Geteuid(), Owner: p.UID}
	path := p.Marker
	if path == "" {
		path = p.Dir
	}
	info, err := os.Stat(path)
	if a.Hidden = errors.Is(err, fs.ErrPermission); a.Hidden {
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

// shareCheckpoints gives agents that run as another user access to the checkpoint directory, based on the access
// that they reported in their hello messages. It returns an error if that is impossible.
func (l *launch) shareCheckpoints(hello map[string]control.AgentHello) error {
	for _, host := range slices.Sorted(maps.Keys(hello)) {
		a := hello[host].Access
		if l.probe == nil || a.User == "" {
			continue
		}
		if problem := l.probe.share(a); problem != "" {
			return refuse("--checkpoint %s: ranks on host %s run as user %s, %s", l.probe.Dir, host, a.User, problem)
		}
		l.Checkpoint.Owner = a.Owner
	}
	return nil
}

// share sets up the checkpoint directory so that a.User, the user that an agent runs as, can write checkpoints that
// the job's owner can read. It returns "" on success, and otherwise the reason for the failure. It grants access
// only if the directory is empty, because anyone with the cluster's key can act as that user.
func (p *folderProbe) share(a control.FolderAccess) (problem string) {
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

// A resultFile is a file that the leading coordinator replica of a detached job writes.
type resultFile struct{ flag, path string }

func (o *Options) resultFiles() []resultFile {
	return slices.DeleteFunc([]resultFile{{"--verdict", o.Verdict}, {"--metrics", o.Metrics}}, func(f resultFile) bool { return f.path == "" })
}

// checkReadable returns an error if a detached job's owner could not read its verdict or metrics.
func (o *Options) checkReadable() error {
	for _, f := range o.resultFiles() {
		if _, err := os.Stat(f.path); errors.Is(err, fs.ErrPermission) {
			return refuse("%s %s: you can't read that directory: choose one that you share with the agents' user", f.flag, f.path)
		}
	}
	return nil
}

// tryResults checks that this replica can write the job's verdict and metrics, and lets the owner read them.
func (s *coordinatorSpec) tryResults(host string) error {
	for _, f := range s.Options.resultFiles() {
		if err := s.tryResult(f.path, f.path == s.Options.Verdict); err != nil {
			user := access.Name(os.Geteuid())
			return fmt.Errorf("%s %s: host %s can't write it as user %s (%v): "+
				"choose a path that %s can write to on all hosts, such as one in a new --checkpoint directory",
				f.flag, f.path, host, user, words.Reason(err), user)
		}
	}
	return nil
}

// tryResult checks that this replica can write the verdict or metrics file at path. If replaced is true, the file
// will be replaced by a rename. Otherwise it will be appended to.
func (s *coordinatorSpec) tryResult(path string, replaced bool) error {
	dir := filepath.Dir(path)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := s.showOwner(dir); err != nil {
			return err
		}
	}
	if replaced {
		return tryReplace(path)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil // opening a pipe would wait for its reader
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), s.showOwner(path))
}

// showOwner gives the job's owner access to a file or directory that this user's umask has made private.
func (s *coordinatorSpec) showOwner(path string) error {
	info, err := os.Stat(path)
	if err != nil || s.UID == 0 || s.UID == os.Geteuid() || ownerOf(info) != os.Geteuid() || info.Mode()&mayRead != 0 {
		return err
	}
	return access.Give(path, s.UID)
}

// tryReplace checks that a new file can be renamed to path.
func tryReplace(path string) error {
	f, err := os.CreateTemp(filepath.Dir(path), ".try-*")
	if err != nil {
		return err
	}
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return err
	}
	old, missing := os.Lstat(path)
	dir, err := os.Stat(filepath.Dir(path))
	if me := os.Geteuid(); err == nil && missing == nil && dir.Mode()&fs.ModeSticky != 0 && me != 0 && me != ownerOf(old) && me != ownerOf(dir) {
		return errors.New("a file of that name exists and belongs to another user")
	}
	return err
}
