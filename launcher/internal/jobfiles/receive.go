package jobfiles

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
	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// remoteFolder tracks the temporary working directory of one agent's ranks, and the transfer of the files that they
// saved there. The launcher or coordinator keeps one for each agent.
type remoteFolder struct {
	control.AgentFolder
	agent    string
	gone     bool               // the agent has exited
	progress *transfer.Progress // nil before the first file

	staging   string            // local directory for received files; "" before the first file
	originals map[string]string // original digests of the supplied files that ranks changed, by name
	file      *os.File          // the file being received
	sum       hash.Hash         // running checksum of file
	err       error             // the first receive error
	moved     map[string]string // new paths of files that were renamed here, by name
}

// A Receiver collects the files that ranks have saved in temporary directories on other hosts. The zero value only
// tracks where the files are, for a coordinator replica, which has no working directory to copy them to.
type Receiver struct {
	to Destination

	mu       sync.Mutex
	all      []*remoteFolder
	progress chan struct{} // signaled on each message from an agent; may be nil
	closed   bool          // no more files are accepted
}

// NewReceiver returns a Receiver that copies files to the destination.
func NewReceiver(to Destination) *Receiver {
	return &Receiver{to: to, progress: make(chan struct{}, 1)}
}

// of returns the transfer state for the named agent's files, creating it if needed. It also tells Await that an
// agent has been heard from, which resets the idle timeout.
func (r *Receiver) of(agent string) *remoteFolder {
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

// Update records the state that an agent reported for its ranks' temporary working directory. It reports whether all
// files saved there have arrived, in which case the agent may delete them.
func (r *Receiver) Update(agent string, state control.AgentFolder) (received bool) {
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

// Receive writes the next piece of a file to the agent's subdirectory of the staging directory.
func (r *Receiver) Receive(agent string, piece control.FilePiece) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return errTransferOver
	}
	f := r.of(agent)
	if f.staging == "" {
		f.staging, f.originals = filepath.Join(r.to.stagingDir(), fileSafe(agent)), map[string]string{}
		f.progress = transfer.BeginQuiet(r.to.Note, "copying saved files from "+f.Host, 0)
	}
	f.progress.Add(len(piece.Data))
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

// create creates the file or symbolic link that piece names in the staging directory. The name can't escape that
// directory.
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

// Abandon records that an agent has exited, so that Await doesn't wait for its files.
func (r *Receiver) Abandon(agent string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed && slices.ContainsFunc(r.all, func(f *remoteFolder) bool { return f.agent == agent }) {
		r.of(agent).gone = true
	}
}

// Pending returns the agents whose ranks have saved files that have not all been transferred to the launcher yet.
func (r *Receiver) Pending() (agents []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.all {
		if f.State == control.FolderHasFiles && f.err == nil && !f.gone {
			agents = append(agents, f.agent)
		}
	}
	return agents
}

// Await waits until no files are pending, the transfer has stalled, or ctx is done. Files
// that have not arrived by then stay on their hosts.
func (r *Receiver) Await(ctx context.Context, hostTimeout time.Duration) {
	ctx, watchdog := transfer.WatchHost(ctx, hostTimeout)
	defer watchdog.Stop()
	for ctx.Err() == nil && len(r.Pending()) > 0 {
		select {
		case <-r.progress:
			watchdog.Reset()
		case <-ctx.Done():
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
