package jobfiles

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/build"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Inputs describes what other hosts need to start a job's ranks.
type Inputs struct {
	Program string // as the user named it
	Binary  build.Binary
	Args    []string
	Env     []string // environment variables to add to the host's own
	Dir     string   // the launcher's working directory
	Files   []string // files and directories below Dir to copy (--file)
}

// Offer publishes the files that other hosts' agents need to start ranks: the program, its script if it is an
// interpreter, and the --file inputs. It returns the digest of the control.Task that lists them.
func Offer(agents *control.Agents, in Inputs) (task string, err error) {
	t := control.Task{Path: in.Binary.Path, Args: in.Args, Script: -1, Env: in.Env, Dir: in.Dir}
	switch {
	case in.Binary.Source:
		t.Path = filepath.Base(t.Path) // the build directory exists only on this host
		t.Digest, err = agents.Offer(in.Binary.Path)
	case !strings.ContainsRune(in.Program, filepath.Separator):
		t.Name = in.Program
		t.Digest, _ = checksum.Program(t.Path) // if it is unreadable, agents search PATH by name
	case in.Binary.Held != nil: // hosts may join later
		t.Held = true
		t.Digest, err = agents.Offer(in.Binary.Held.Link)
	default:
		t.Digest, err = offerScript(agents, t.Path)
	}
	if err != nil {
		return "", words.Refuse("%s: %v", in.Program, words.Reason(err))
	}
	if i := build.ScriptIndex(in.Program, in.Args); i >= 0 {
		if info, err := os.Stat(in.Args[i]); err == nil && info.Mode().IsRegular() { // otherwise the interpreter reports the error
			t.Script = i
			if t.ScriptDigest, err = offerScript(agents, in.Args[i]); err != nil {
				return "", words.Refuse("%s: %v", in.Args[i], words.Reason(err))
			}
		}
	}
	for _, name := range in.Files {
		if !filepath.IsLocal(name) {
			return "", words.Refuse("--file %s: want a path below the working directory, so that it is valid on other hosts too", name)
		}
		if err := offerFile(agents, &t, name, nil); err != nil {
			return "", err
		}
	}
	return agents.OfferTask(&t)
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
		return words.Refuse("--file %s: %v", name, words.Reason(err))
	case info.IsDir():
		entries, err := os.ReadDir(name)
		if err != nil {
			return words.Refuse("--file %s: %v", name, words.Reason(err))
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
		return words.Refuse("--file %s: is not a regular file", name)
	}
	digest, err := agents.Offer(name)
	if err != nil {
		return words.Refuse("--file %s: %v", name, words.Reason(err))
	}
	t.Files = append(t.Files, control.File{Name: name, Digest: digest, Mode: uint32(info.Mode().Perm())})
	return nil
}
