package tablefile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gorun-ml/gorun/internal/text"
)

// longestLine is the maximum length in bytes of a line in a JSON Lines or libsvm file.
const longestLine = 256 << 20

// Lines reads the rows of a JSON Lines or libsvm file. It skips empty lines and libsvm comments.
type Lines struct {
	io.Closer
	format   Format
	text     *text.Reader
	in       *bufio.Reader
	long     []byte // a line that in's buffer doesn't hold
	at, next int64  // where the last row and the line after it begin
	line     int
}

// Lines returns a reader for the rows of a JSON Lines or libsvm file, starting at the given position. The zero
// Place is the first row.
func (r *Reader) Lines(h *Header, from text.Place) (*Lines, error) {
	in, err := r.content(from.File)
	if err != nil {
		return nil, err
	}
	decoded, err := h.Table.Open(in, from)
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	return &Lines{Closer: in, format: r.Format, text: decoded, in: bufio.NewReaderSize(decoded, 64<<10)}, nil
}

// Read returns the next row without the spaces around it, or io.EOF after the last. The row is valid until
// the next call. In JSON, a bare NaN has become null.
func (l *Lines) Read() ([]byte, error) {
	for {
		line, err := l.in.ReadSlice('\n')
		for l.long = l.long[:0]; errors.Is(err, bufio.ErrBufferFull); line, err = l.in.ReadSlice('\n') {
			if l.long = append(l.long, line...); len(l.long) > longestLine {
				return nil, fmt.Errorf("has a line of more than %d MiB: want one row per line", longestLine>>20)
			}
		}
		if len(l.long) > 0 {
			l.long = append(l.long, line...)
			line = l.long
		}
		if err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)) {
			return nil, err
		}
		l.at, l.next, l.line = l.next, l.next+int64(len(line)), l.line+1
		switch line = bytes.TrimSpace(bytes.TrimRight(line, "\x00\x1a")); {
		case len(line) == 0:
		case l.format == JSONL:
			return text.NullForNaN(line), nil
		case line[0] != '#':
			return line, nil
		}
	}
}

// Line returns the line number of the row that Read last returned, counting from 1 at the line where reading began.
func (l *Lines) Line() int { return l.line }

// Place returns the file position of the row that Read last returned, from which Reader.Lines can resume reading.
func (l *Lines) Place() text.Place { return l.text.Place(l.at) }

// SplitLibsvm splits a line of the form: label qid:group index:value index:value # comment. Each part may be missing.
func SplitLibsvm(line string) (label, group, pairs, comment string) {
	line, comment, _ = strings.Cut(line, "#")
	if label, pairs = Word(line); strings.Contains(label, ":") {
		label, pairs = "", line
	}
	if first, rest := Word(pairs); strings.HasPrefix(first, "qid:") {
		group, pairs = first[len("qid:"):], rest
	}
	return label, group, pairs, strings.TrimSpace(comment)
}

// Word returns the first word of s, and what follows it.
func Word(s string) (first, rest string) {
	begin := 0
	for begin < len(s) && s[begin] <= ' ' {
		begin++
	}
	end := begin
	for end < len(s) && s[end] > ' ' {
		end++
	}
	return s[begin:end], s[end:]
}
