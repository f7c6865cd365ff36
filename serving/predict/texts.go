package predict

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/texts"
)

// scanFor scans the plan's input for a model that may accept text instead of numbers. If the input is text, it
// returns an engine that tokenizes the text with reader. Otherwise it returns m.
func (p *Plan) scanFor(m serving.Engine, reader *texts.Reader) (serving.Engine, error) {
	if reader == nil || m.Inputs()[0].Row() == 1 { // one number per row is indistinguishable from a text
		return m, p.scan(m.Inputs())
	}
	read := *p
	read.Texts = true
	none := read.hasTexts(reader)
	if none == nil {
		*p = read
		return texts.Engine{Engine: m, Reader: reader}, nil
	}
	err := p.scan(m.Inputs())
	width := (*rowinput.WidthError)(nil)
	switch {
	case err != nil && len(p.Columns) == 1:
		err = none
	case errors.As(err, &width):
		err = fmt.Errorf("%s has %d columns: select the text column with --columns", p.Input, width.Columns)
	}
	return m, err
}

// hasTexts tries to read the plan's input as text, and returns an error if the first rows cannot be read that way.
func (p *Plan) hasTexts(reader *texts.Reader) error {
	if err := p.scan(reader.Specs()); err != nil {
		return err
	}
	_, err := p.collect(p.cells, 0)
	return err
}

// noteTruncation adds a note if the input has a text that is too long for the model.
func (p *Plan) noteTruncation(reader *texts.Reader) error {
	for part := range p.Parts() {
		in, err := p.tensors(p.cells, part)
		if err != nil {
			return err
		}
		before, _ := p.span(part)
		if note := (*rowinput.Texts)(reader).Truncation(in, before); note != "" {
			p.Notes = append(p.Notes, p.Input+", "+note)
			break
		}
	}
	return nil
}
