package audit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// A Report describes an audit log that passed [Verify].
type Report struct {
	Head
	Known int  `json:"known,omitempty"` // number of the line whose checksum was passed to Verify as known
	Torn  bool `json:"torn,omitempty"`  // a partial line follows, from a crash or a write in progress
}

// Verify checks the hash chain, and returns an error that names the first line that was changed, dropped or moved.
// Anyone who can write the file can also truncate it or forge a whole new chain. To detect that, pass as known the
// checksum of an earlier head that was stored elsewhere. Unless known is empty, some line must have that checksum.
func Verify(from io.Reader, known string) (r Report, err error) {
	lines := bufio.NewReaderSize(from, maxLine)
	for {
		n := r.Lines + 1
		line, err := lines.ReadSlice('\n')
		ended := errors.Is(err, io.EOF)
		if err != nil && !ended && !errors.Is(err, bufio.ErrBufferFull) {
			return r, err
		}
		l, sum, whole := unseal(bytes.TrimSuffix(line, []byte("\n")))
		if ended && !whole && torn(line) {
			r.Torn = len(line) > 0
			break
		}
		switch {
		case !whole && !bytes.HasPrefix(line, []byte(opening)):
			return r, fmt.Errorf("line %d was changed or added: it is not an audit log entry", n)
		case !whole:
			return r, fmt.Errorf("line %d was changed: its checksum does not match", n)
		case l.Line < n:
			return r, fmt.Errorf("line %d was added: it was written as line %d", n, l.Line)
		case l.Line > n:
			if at := find(lines, n); at > 0 {
				return r, fmt.Errorf("line %d was moved: it is now line %d", n, at)
			}
			return r, fmt.Errorf("line %d was dropped: line %d is in its place", n, l.Line)
		case l.Previous != r.Sum && n == 1:
			return r, errors.New("line 1 was changed: it refers to a previous line")
		case l.Previous != r.Sum:
			return r, fmt.Errorf("line %d or %d was replaced: the second doesn't follow the first", n-1, n)
		}
		r.Head = (Head{n, sum})
		if sum == known {
			r.Known = n
		}
	}
	if known != "" && r.Known == 0 {
		return r, fmt.Errorf("none of its %d lines has the checksum %s: the log was truncated or rewritten", r.Lines, known)
	}
	return r, nil
}

// find locates an audit log entry that was moved. The reader must be positioned after line n of the file. find
// returns the line number at which the entry with the recorded number n now appears, or 0 if it is not in the rest
// of the file.
func find(lines *bufio.Reader, n int) int {
	for at := n + 1; ; at++ {
		line, err := lines.ReadSlice('\n')
		if l, _, whole := unseal(bytes.TrimSuffix(line, []byte("\n"))); whole && l.Line == n {
			return at
		}
		if err != nil {
			return 0
		}
	}
}
