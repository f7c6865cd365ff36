package predict

import (
	"errors"
	"io"

	"github.com/gorun-ml/gorun/internal/text"
)

// scanLines counts the rows of a JSON Lines or libsvm file and calls check on each.
func (p *Plan) scanLines(check func(line []byte) error) error {
	lines, err := p.file.Lines(p.head, text.Place{})
	if err != nil {
		return p.fail(err)
	}
	defer lines.Close()
	for {
		line, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return p.fail(err)
		}
		if err := check(line); err != nil {
			return err
		}
		if p.Rows%p.partRows() == 0 {
			p.addPartStart(lines.Place())
		}
		p.Rows++
	}
}

// eachLine passes each line in the given part (a range of up to PartRows rows) of a JSON Lines or libsvm file to
// the callback.
func (p *Plan) eachLine(part int, do func(line []byte) error) error {
	lines, err := p.file.Lines(p.head, p.place(part))
	if err != nil {
		return p.fail(err)
	}
	defer lines.Close()
	for row, hi := p.span(part); row < hi; row++ {
		line, err := lines.Read()
		if err == nil {
			err = do(line)
		}
		if err != nil {
			return p.inRow(row, err)
		}
	}
	return nil
}
