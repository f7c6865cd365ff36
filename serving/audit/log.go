package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/disk"
)

// A Log appends entries to an audit log. It is safe for concurrent use. A nil Log discards entries.
type Log struct {
	say    func(line string)
	unlock func()

	mu       sync.Mutex
	file     *os.File // nil once closed
	size     int64    // total bytes of the complete lines
	head     Head
	lost     int // entries lost since the last successful write
	refusals flood
}

// A Head identifies the last line of an audit log by its line number and checksum.
type Head struct {
	Lines int    `json:"lines"`
	Sum   string `json:"head"` // checksum of the last line
}

// Open opens the audit log at path for appending, and creates it if necessary. The file is made readable only by
// its owner, and is locked against other writers. say is called with a warning when entries cannot be written.
func Open(path string, say func(line string)) (*Log, error) {
	file, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	ctx, busy := context.WithCancelCause(context.Background())
	defer busy(nil)
	unlock, err := disk.Lock(ctx, path, func() { busy(errBusy) })
	if err != nil {
		file.Close()
		if ctx.Err() != nil {
			err = errBusy
		}
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	l := &Log{say: say, unlock: unlock, file: file}
	if err := l.resume(); err != nil {
		l.Close()
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return l, nil
}

var (
	errBusy    = errors.New("another process is writing to it: give each server its own file")
	errForeign = errors.New("the last line is not an audit log entry: check the file with gorun bundle audit, or use another file")
)

// resume reads the last line of an existing log, so that new entries continue its hash chain. A partial line left
// by a crash is moved into a "torn" entry, so that every line stays valid JSON.
func (l *Log) resume() error {
	info, err := l.file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return errors.New("not a regular file")
	}
	tail := make([]byte, min(info.Size(), 2*maxLine))
	if _, err := l.file.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
		return err
	}
	end := bytes.LastIndexByte(tail, '\n') + 1
	rest := tail[end:]
	if end > 0 {
		last, sum, whole := unseal(tail[bytes.LastIndexByte(tail[:end-1], '\n')+1 : end-1])
		if !whole {
			return errForeign
		}
		l.head = Head{last.Line, sum}
	}
	last, sum, whole := unseal(rest)
	if len(rest) > 0 && !whole && !torn(rest) {
		return errForeign
	}
	l.size = info.Size() - int64(len(rest))
	if err := l.file.Chmod(0o600); err != nil && info.Mode().Perm() != 0o600 {
		return err
	}
	if len(rest) == 0 {
		return nil
	}
	if whole { // only the newline is missing
		l.head, l.size = Head{last.Line, sum}, info.Size()+1
		_, err := l.file.WriteString("\n")
		return err
	}
	if err := l.file.Truncate(l.size); err != nil {
		return err
	}
	return l.write(Entry{Event: "torn", Reason: string(bytes.TrimRight(rest, "\x00"))})
}

// torn reports whether the bytes after the log's last newline could be a partial line left by a crash. Some file
// systems pad such a line with zeros. If the line is long enough to include part of its checksum, that part must be
// correct. A wrong checksum indicates tampering rather than a crash.
func torn(rest []byte) bool {
	begun := bytes.TrimRight(rest, "\x00")
	if sealed, stated, found := bytes.Cut(begun, []byte(sumField)); found && !bytes.HasPrefix([]byte(sumOf(sealed)+closing), stated) {
		return false
	}
	n := min(len(begun), len(opening))
	return len(rest) < maxLine && string(begun[:n]) == opening[:n]
}

// Append writes an entry and syncs it to disk. If writing fails, the failure is reported once, and a later entry
// records how many entries were lost.
func (l *Log) Append(e Entry) {
	if l == nil {
		return
	}
	l.mu.Lock()
	file := l.file
	l.keep(e)
	l.mu.Unlock()
	if file == nil {
		return
	}
	if err := file.Sync(); err != nil && !errors.Is(err, os.ErrClosed) {
		l.say("cannot sync the audit log to disk: " + err.Error())
	}
}

// keep appends e to the log without syncing. If the write fails, it counts e as lost, and a later "lost" entry
// records the count.
func (l *Log) keep(e Entry) {
	if l.file == nil {
		return
	}
	var err error
	if l.lost > 0 {
		if err = l.write(Entry{Event: "lost", Count: l.lost}); err == nil {
			l.lost = 0
		}
	}
	if err == nil {
		err = l.write(e)
	}
	if err != nil {
		l.lost++
		if l.lost == 1 {
			l.say("the audit log will lose entries until it can be written again: " + err.Error())
		}
	}
}

// write appends e as the next line of the hash chain. If the write fails, it removes any partial line.
func (l *Log) write(e Entry) error {
	line, sum := link{Line: l.head.Lines + 1, Time: time.Now().UTC(), Entry: e, Previous: l.head.Sum}.seal()
	if _, err := l.file.Write(line); err != nil {
		_ = l.file.Truncate(l.size) // if this fails too, Verify reports the line
		return err
	}
	l.size += int64(len(line))
	l.head = Head{l.head.Lines + 1, sum}
	return nil
}

// Head returns the number and checksum of the log's last line.
func (l *Log) Head() Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.head
}

// Close logs how many refused requests [Log.Refuse] has left out, and closes and unlocks the file.
func (l *Log) Close() error {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	l.sumUp()
	defer l.unlock()
	err := errors.Join(l.file.Sync(), l.file.Close())
	l.file = nil
	return err
}
