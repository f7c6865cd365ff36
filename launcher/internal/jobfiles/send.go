package jobfiles

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// reportTimeout bounds the last report of an agent that is about to exit.
const reportTimeout = 2 * time.Second

// A Sender runs in an agent and sends back the files that ranks write into a temporary directory. It keeps the
// launcher informed of the directory's state, and sends the files when the agent is dismissed. The files are
// deleted only after the launcher has confirmed that it has all of them.
type Sender struct {
	host        string
	folder      string // the agent's directory
	news        func(context.Context, control.AgentNews) error
	hostTimeout time.Duration

	mu      sync.Mutex
	running map[string]bool     // members that run in the temporary directory
	state   control.FolderState // as last reported; "" if no rank has run there
}

// NewSender returns a Sender for an agent's directory from NewDir. news sends a message to the launcher.
func NewSender(host, folder string, hostTimeout time.Duration, news func(context.Context, control.AgentNews) error) *Sender {
	return &Sender{host: host, folder: folder, news: news, hostTimeout: hostTimeout}
}

// report sends the state of the ranks' temporary working directory to the launcher, if it has changed. It is called
// with mu held.
func (s *Sender) report(ctx context.Context, state control.FolderState) error {
	if state == s.state {
		return nil
	}
	s.state = state
	return s.news(ctx, control.AgentNews{Folder: &control.AgentFolder{Host: s.host, Path: filepath.Join(s.folder, ranksFolder), State: state}})
}

// Starting records that a rank is about to start in the temporary working directory, and tells the launcher that
// the directory is in use.
func (s *Sender) Starting(ctx context.Context, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		s.running = map[string]bool{}
	}
	s.running[member] = true
	if s.state != control.FolderHasFiles {
		_ = s.report(ctx, control.FolderInUse) // the agent notices a lost launcher by itself
	}
}

// Exited records that a rank has exited. After the last rank, it tells the launcher whether the temporary working
// directory has saved files. It is called before the exit is reported, so that the launcher knows about all files
// by the time the job ends.
func (s *Sender) Exited(ctx context.Context, member string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, member)
	if s.state != control.FolderInUse || len(s.running) > 0 || ctx.Err() != nil {
		return
	}
	state := control.FolderEmpty
	if hasSavedFiles(s.folder) {
		state = control.FolderHasFiles
	}
	_ = s.report(ctx, state) // the agent notices a lost launcher by itself
}

// Finish is called when all ranks have exited. If send is set, it sends the saved files to the launcher and reports
// whether all of them were sent.
func (s *Sender) Finish(ctx context.Context, send bool) (sent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state == "" {
		return false
	}
	state := control.FolderKept
	switch {
	case !hasSavedFiles(s.folder):
		state = control.FolderEmpty
	case send && s.sendAll(ctx) == nil:
		state = control.FolderSent
	case !send && s.state == control.FolderHasFiles:
		return false // the launcher already knows
	}
	if state == control.FolderSent { // the launcher may cancel ctx as soon as it receives this
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return s.report(ctx, state) == nil && state == control.FolderSent
}

var errOutsideFolder = errors.New("a rank has saved a file outside its working directory")

func (s *Sender) sendAll(ctx context.Context) error {
	if err := s.report(ctx, control.FolderHasFiles); err != nil {
		return err
	}
	buffer := make([]byte, control.FilePieceBytes)
	return walkSavedFiles(s.folder, func(name string, info fs.FileInfo, original string) error {
		inside, ok := strings.CutPrefix(name, ranksFolder+string(filepath.Separator))
		if !ok {
			return errOutsideFolder
		}
		path := filepath.Join(s.folder, name)
		piece := control.FilePiece{Name: []byte(inside), Mode: uint32(info.Mode().Perm()), Original: original}
		if info.Mode().IsRegular() {
			return s.sendFile(ctx, path, piece, buffer)
		}
		target, err := os.Readlink(path)
		if err != nil {
			return err
		}
		piece.Link = []byte(target)
		return s.send(ctx, piece)
	})
}

func (s *Sender) sendFile(ctx context.Context, path string, piece control.FilePiece, buffer []byte) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() // read-only
	sum, pacer := sha256.New(), transfer.NewPacer(len(buffer))
	for piece.SHA256 == "" {
		n, err := io.ReadFull(f, buffer[:pacer.Bytes()])
		piece.Data = buffer[:n]
		sum.Write(piece.Data)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			piece.SHA256 = hex.EncodeToString(sum.Sum(nil))
		} else if err != nil {
			return err
		}
		sent := time.Now()
		if err := s.send(ctx, piece); err != nil {
			return err
		}
		pacer.Observe(time.Since(sent))
	}
	return nil
}

func (s *Sender) send(ctx context.Context, piece control.FilePiece) error {
	ctx, watchdog := transfer.WatchHost(ctx, s.hostTimeout)
	defer watchdog.Stop()
	return s.news(ctx, control.AgentNews{File: &piece})
}
