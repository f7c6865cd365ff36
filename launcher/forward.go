package launcher

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/words"
)

// offer publishes the files that other hosts' agents need to start ranks: the program, its script if it is an
// interpreter, and the --file inputs.
func (l *launch) offer(agents *control.Agents) (err error) {
	if agents == nil {
		return nil
	}
	t := control.Task{Path: l.bin.path, Args: l.Args, Script: -1, Env: l.forwarded(), Dir: l.dir}
	switch {
	case l.bin.source:
		t.Path = filepath.Base(t.Path) // the build directory exists only on this host
		t.Digest, err = agents.Offer(l.bin.path)
	case !strings.ContainsRune(l.Program, filepath.Separator):
		t.Name = l.Program
		t.Digest, _ = checksum.Program(t.Path) // if it is unreadable, agents search PATH by name
	case l.bin.held != nil: // hosts may join later
		t.Held = true
		t.Digest, err = agents.Offer(l.bin.held.Link)
	default:
		t.Digest, err = offerScript(agents, t.Path)
	}
	if err != nil {
		return refuse("%s: %v", l.Program, words.Reason(err))
	}
	if i := scriptIn(l.Program, l.Args); i >= 0 {
		if info, err := os.Stat(l.Args[i]); err == nil && info.Mode().IsRegular() { // otherwise the interpreter reports the error
			t.Script = i
			if t.ScriptDigest, err = offerScript(agents, l.Args[i]); err != nil {
				return refuse("%s: %v", l.Args[i], words.Reason(err))
			}
		}
	}
	for _, name := range l.Files {
		if !filepath.IsLocal(name) {
			return refuse("--file %s: want a path below the working directory, so that it is valid on other hosts too", name)
		}
		if err := offerFile(agents, &t, name, nil); err != nil {
			return err
		}
	}
	l.task, err = agents.OfferTask(&t)
	return err
}

// offerScript publishes a snapshot of a script, because its author may edit it while the job runs.
func offerScript(agents *control.Agents, path string) (digest string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	return agents.OfferBytes(text), nil
}

// offerFile publishes a file or a directory tree. It follows symbolic links, except that dangling and cyclic links
// are copied as links.
func offerFile(agents *control.Agents, t *control.Task, name string, within []os.FileInfo) error {
	info, err := os.Stat(name)
	back := err == nil && slices.ContainsFunc(within, func(up os.FileInfo) bool { return os.SameFile(up, info) })
	if back || errors.Is(err, fs.ErrNotExist) {
		if to, bad := os.Readlink(name); bad == nil && len(within) > 0 {
			t.Files = append(t.Files, control.File{Name: name, Link: to})
			return nil
		}
	}
	switch {
	case err != nil:
		return refuse("--file %s: %v", name, words.Reason(err))
	case info.IsDir():
		entries, err := os.ReadDir(name)
		if err != nil {
			return refuse("--file %s: %v", name, words.Reason(err))
		}
		t.Files = append(t.Files, control.File{Name: name})
		within = append(slices.Clip(within), info)
		for _, e := range entries {
			if err := offerFile(agents, t, filepath.Join(name, e.Name()), within); err != nil {
				return err
			}
		}
		return nil
	case !info.Mode().IsRegular():
		return refuse("--file %s: is not a regular file", name)
	}
	digest, err := agents.Offer(name)
	if err != nil {
		return refuse("--file %s: %v", name, words.Reason(err))
	}
	t.Files = append(t.Files, control.File{Name: name, Digest: digest, Mode: uint32(info.Mode().Perm())})
	return nil
}

// forwarded returns the environment variables to pass to ranks on other hosts, in addition to gorun's own. They are
// the variables named by -x and the settings of any object store that the job uses, with their local values.
func (l *launch) forwarded() []string {
	var env []string
	names := l.Forward
	for _, arg := range append(slices.Clone(l.Args), l.Checkpoint.Dir) {
		_, value, _ := strings.Cut(arg, "=")
		if !store.IsAddress(arg) {
			arg = value
		}
		if store.IsAddress(arg) {
			names = slices.Concat(store.Variables(arg), names)
		}
	}
	for _, v := range names {
		if strings.Contains(v, "=") {
			env = append(env, v)
			continue
		}
		if i := slices.IndexFunc(l.Environ, func(kv string) bool { return strings.HasPrefix(kv, v+"=") }); i >= 0 {
			env = append(env, l.Environ[i])
		}
	}
	return env
}

// remoteCheckpoints reports whether checkpoints go to an object store.
func (l *launch) remoteCheckpoints() bool { return store.IsAddress(l.Checkpoint.Dir) }

// checkBucket validates the object store's URL and settings before anything is started. It sends no requests.
func (l *launch) checkBucket() error {
	b, err := store.Open(l.Checkpoint.Dir, func(name string) (string, bool) {
		for _, kv := range slices.Backward(l.Environ) {
			if value, ok := strings.CutPrefix(kv, name+"="); ok {
				return value, true
			}
		}
		return "", false
	})
	if err != nil {
		return refuse("--checkpoint: %v", err)
	}
	b.Close()
	l.Checkpoint.Dir = b.Address
	return nil
}
