package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/disk"
)

// Log appends to a chain. It is safe for concurrent use, and a nil Log keeps nothing.
type Log struct {
	say    func(line string)
	unlock func()

	mu       sync.Mutex
	file     *os.File // nil once closed
	size     int64    // of its whole lines
	head     Head
	lost     int // entries that could not be written since the last that was
	refusals flood
}

// Head is the end of a chain.
type Head struct {
	Lines int    `json:"lines"`
	Sum   string `json:"head"` // of the last line
}

// Open goes on with the chain in a file, or begins one. Only its owner may read the file, and only one
// process writes to it. Say is told when entries can't be written.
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
	errBusy    = errors.New("another process writes to it: give each server a file of its own")
	errForeign = errors.New("it doesn't end with a line of an audit log: check it with gorun bundle audit, or name another file")
)

// resume finds the head. What a crash has left of a line moves into an entry, so that all lines stay JSON.
func (l *Log) resume() error {
	info, err := l.file.Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return errors.New("want a regular file")
	}
	tail := make([]byte, min(info.Size(), 2*mostLine))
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
	if whole { // only its end is missing
		l.head, l.size = Head{last.Line, sum}, info.Size()+1
		_, err := l.file.WriteString("\n")
		return err
	}
	if err := l.file.Truncate(l.size); err != nil {
		return err
	}
	return l.write(Entry{Event: "torn", Reason: string(bytes.TrimRight(rest, "\x00"))})
}

// torn tells whether a crash can have left this of a line. Some file systems fill it up with zeros.
// What has got as far as a sum must have the right one, or it was changed.
func torn(rest []byte) bool {
	begun := bytes.TrimRight(rest, "\x00")
	if sealed, stated, found := bytes.Cut(begun, []byte(sumField)); found && !bytes.HasPrefix([]byte(sumOf(sealed)+closing), stated) {
		return false
	}
	n := min(len(begun), len(opening))
	return len(rest) < mostLine && string(begun[:n]) == opening[:n]
}

// Append returns when the entry is on the disk. If it can't be written, that is said once, and a later
// entry tells how many were lost.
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
		l.say("the audit log may not be on the disk: " + err.Error())
	}
}

// keep writes an entry, or counts it as lost.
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
			l.say("the audit log loses entries until it can be written again: " + err.Error())
		}
	}
}

// write adds a whole line or nothing.
func (l *Log) write(e Entry) error {
	line, sum := link{Line: l.head.Lines + 1, Time: time.Now().UTC(), Entry: e, Previous: l.head.Sum}.seal()
	if _, err := l.file.Write(line); err != nil {
		_ = l.file.Truncate(l.size) // if that fails too, Verify names the line
		return err
	}
	l.size += int64(len(line))
	l.head = Head{l.head.Lines + 1, sum}
	return nil
}

// Head is the end of the chain at the moment.
func (l *Log) Head() Head {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.head
}

// Close writes how many refusals were left out, and releases the file.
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
