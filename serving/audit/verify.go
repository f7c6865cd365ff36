package audit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

// Report is what Verify has found of a sound chain.
type Report struct {
	Head
	Known int  `json:"known,omitempty"` // the line that has the sum that was asked for
	Torn  bool `json:"torn,omitempty"`  // an unfinished line follows, from a crash or a write under way
}

// Verify follows a chain, and names the first line that was changed, dropped or moved. Whoever can write
// the file can also cut it short or forge it anew. So known, unless empty, is an earlier head that was
// kept elsewhere, and a line must have it.
func Verify(from io.Reader, known string) (r Report, err error) {
	lines := bufio.NewReaderSize(from, mostLine)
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
			return r, fmt.Errorf("line %d was changed or added: it is no line of an audit log", n)
		case !whole:
			return r, fmt.Errorf("line %d was changed: it doesn't have the sum that it states", n)
		case l.Line < n:
			return r, fmt.Errorf("line %d was added: it was written as line %d", n, l.Line)
		case l.Line > n:
			if at := find(lines, n); at > 0 {
				return r, fmt.Errorf("line %d was moved: it is now line %d", n, at)
			}
			return r, fmt.Errorf("line %d was dropped: line %d stands in its place", n, l.Line)
		case l.Previous != r.Sum && n == 1:
			return r, errors.New("line 1 was changed: it follows another")
		case l.Previous != r.Sum:
			return r, fmt.Errorf("line %d or %d was replaced: the second doesn't follow the first", n-1, n)
		}
		r.Head = (Head{n, sum})
		if sum == known {
			r.Known = n
		}
	}
	if known != "" && r.Known == 0 {
		return r, fmt.Errorf("none of its %d lines has the sum %s: the log was cut short or written anew", r.Lines, known)
	}
	return r, nil
}

// find is where, after place n, the line is that was written there; 0 if nowhere.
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
