package predict

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/gorun-ml/gorun/internal/text"
)

// longestLine bounds what a line may take.
const longestLine = 64 << 20

// lines are the lines of a text that are not empty.
type lines struct {
	scan *bufio.Scanner
	at   int64 // where the line begins
	next int64
}

func newLines(r io.Reader) *lines {
	l := &lines{scan: bufio.NewScanner(r)}
	l.scan.Buffer(make([]byte, 1<<16), longestLine)
	l.scan.Split(func(data []byte, end bool) (int, []byte, error) { // as ScanLines, with the line's end
		if i := bytes.IndexByte(data, '\n'); i >= 0 {
			return i + 1, data[:i+1], nil
		}
		if end && len(data) > 0 {
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	return l
}

// read is the next line, valid until the one after it; io.EOF after the last.
func (l *lines) read() ([]byte, error) {
	for l.scan.Scan() {
		l.at, l.next = l.next, l.next+int64(len(l.scan.Bytes()))
		if line := bytes.TrimSpace(l.scan.Bytes()); len(line) > 0 {
			return line, nil
		}
	}
	if err := l.scan.Err(); err != nil {
		if errors.Is(err, bufio.ErrTooLong) {
			err = fmt.Errorf("the line at byte %d is longer than %d bytes", l.next, longestLine)
		}
		return nil, err
	}
	return nil, io.EOF
}

// surveyLines counts the rows of a text with a row a line, and has each checked. Lines for which skip is
// true are none.
func (p *Plan) surveyLines(skip func(line []byte) bool, check func(line []byte) error) error {
	f, err := os.Open(p.Input)
	if err != nil {
		return err
	}
	defer f.Close()
	file := newHashed(f)
	if p.Table.Form, err = text.Survey(file, p.encoding); err != nil {
		return fmt.Errorf("%s: %w", p.Input, err)
	}
	in, err := p.Table.Open(file, text.Place{})
	if err != nil {
		return err
	}
	for l := newLines(in); ; {
		line, err := l.read()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.Input, err)
		}
		if skip != nil && skip(line) {
			continue
		}
		if err := check(line); err != nil {
			return err
		}
		if p.Rows%PartRows == 0 {
			p.begins(in.Place(l.at))
		}
		p.Rows++
	}
	p.Digest = hex.EncodeToString(file.digest.Sum(nil))
	return nil
}

// eachLine calls do for the rows of a part of a text with a row a line. Lines for which skip is true are none.
func (p *Plan) eachLine(part int, skip func(line []byte) bool, do func(line []byte) error) error {
	f, err := os.Open(p.Input)
	if err != nil {
		return err
	}
	defer f.Close()
	in, err := p.Table.Open(f, p.place(part))
	if err != nil {
		return err
	}
	l := newLines(in)
	for row, hi := p.span(part); row < hi; {
		line, err := l.read()
		if err == nil && skip != nil && skip(line) {
			continue
		}
		if err == nil {
			err = do(line)
		}
		if err != nil {
			return p.inRow(row, err)
		}
		row++
	}
	return nil
}
