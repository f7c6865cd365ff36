package launcher

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

// remoteFolder holds the state of one agent's temporary folder, as a launcher or keeper knows it.
type remoteFolder struct {
	control.AgentFolder
	agent string

	staging   string            // local folder that received files are written to; "" before the first
	originals map[string]string // by name, the digests that changed files were supplied with
	file      *os.File          // being received
	sum       hash.Hash         // of file, so far
	err       error             // the first error of receiving
	moved     map[string]string // by name, where files are that don't have their own name here
}

// remoteFolders collects the files that ranks have saved in temporary folders on other hosts.
type remoteFolders struct {
	mu       sync.Mutex
	all      []*remoteFolder
	progress chan struct{} // gets a token when an agent is heard; may be nil
	closed   bool          // no more files are accepted
}

func (r *remoteFolders) of(agent string) *remoteFolder {
	at := slices.IndexFunc(r.all, func(f *remoteFolder) bool { return f.agent == agent })
	if at < 0 {
		at, r.all = len(r.all), append(r.all, &remoteFolder{agent: agent})
	}
	select {
	case r.progress <- struct{}{}:
	default:
	}
	return r.all[at]
}

// note records the state of an agent's folder. It reports whether all of its files have arrived
// here, so that the agent may delete them.
func (r *remoteFolders) note(agent string, state control.AgentFolder) (received bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return false
	}
	f := r.of(agent)
	f.AgentFolder = state
	if f.State == control.FolderSent && (f.err != nil || f.file != nil) {
		f.State = control.FolderKept
	}
	return f.State == control.FolderSent
}

var errTransferOver = errors.New("the launcher accepts no more files")

// receive writes the next piece of a file to a folder of the agent's name below staging.
func (r *remoteFolders) receive(agent, staging string, piece control.FilePiece) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errTransferOver
	}
	f := r.of(agent)
	if f.staging == "" {
		f.staging, f.originals = filepath.Join(staging, fileSafe(agent)), map[string]string{}
	}
	if f.err == nil {
		f.err = f.write(piece)
	}
	return f.err
}

// fileSafe makes the name of a host or agent usable in a file name.
func fileSafe(name string) string { return strings.NewReplacer("/", "_", "..", "_").Replace(name) }

func (f *remoteFolder) write(piece control.FilePiece) error {
	if f.file == nil {
		if err := f.create(piece); err != nil || len(piece.Link) > 0 {
			return err
		}
	}
	f.sum.Write(piece.Data)
	if _, err := f.file.Write(piece.Data); err != nil || piece.SHA256 == "" {
		return err
	}
	err := errors.Join(f.file.Sync(), f.file.Close())
	f.file = nil
	if err == nil && hex.EncodeToString(f.sum.Sum(nil)) != piece.SHA256 {
		err = fmt.Errorf("%s was damaged in transit", piece.Name)
	}
	return err
}

// create begins a file or makes a link. Names can't lead out of the staging folder.
func (f *remoteFolder) create(piece control.FilePiece) error {
	if err := os.MkdirAll(f.staging, 0o777); err != nil {
		return err
	}
	root, err := os.OpenRoot(f.staging)
	if err != nil {
		return err
	}
	defer root.Close() // files stay open
	name := string(piece.Name)
	if err := root.MkdirAll(filepath.Dir(name), 0o777); err != nil {
		return err
	}
	if len(piece.Link) > 0 {
		return root.Symlink(string(piece.Link), name)
	}
	f.originals[name], f.sum = piece.Original, sha256.New()
	f.file, err = root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fs.FileMode(piece.Mode).Perm())
	return err
}

// pending returns the agents that have files which have not all arrived.
func (r *remoteFolders) pending() (agents []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.all {
		if f.State == control.FolderHasFiles && f.err == nil {
			agents = append(agents, f.agent)
		}
	}
	return agents
}

// await returns when no files are pending, when no agent was heard for transferSilence, or when ctx ends.
// Files that have not arrived by then stay on their hosts.
func (r *remoteFolders) await(ctx context.Context) {
	for silent := false; !silent && ctx.Err() == nil && len(r.pending()) > 0; {
		select {
		case <-r.progress:
		case <-ctx.Done():
		case <-time.After(transferSilence):
			silent = true
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	for _, f := range r.all {
		if f.file != nil {
			_ = f.file.Close() // it is removed
		}
		if f.State != control.FolderSent && f.staging != "" {
			_ = os.RemoveAll(f.staging) // an incomplete copy
		}
	}
}

// bringBack copies the files that ranks have saved in temporary folders into the working directory,
// and returns the verdict with their new places. firstHost had rank 0. A signal leaves the files on their hosts.
func (l *launch) bringBack(c *remoteAgents, firstHost string, v job.Verdict, signals <-chan os.Signal) job.Verdict {
	for _, agent := range c.folders.pending() {
		c.agents.Order(agent, control.AgentOrder{End: true})
	}
	ctx, done := untilSignal(signals)
	c.folders.await(ctx)
	_ = done() // the job has its status already
	l.placeFiles(c.folders, firstHost)
	for _, line := range c.folders.warnings() {
		l.out.Warn(line)
	}
	return c.folders.correct(v, firstHost, l.host, l.dir)
}
