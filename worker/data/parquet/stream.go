package parquet

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// stream decodes one Parquet column for a Cursor, page by page, into a buffer of numbers or strings.
type stream struct {
	column
	width int // values per row
	texts bool

	groups []parquet.RowGroup // not yet started
	pages  parquet.Pages      // of the current row group; nil between groups

	numbers  []float32
	words    []string
	from, to int // the buffered rows that the last Read returned
	ready    int // number of complete rows in the buffer
	row      int // file index of the row after the complete rows

	listed bool // a list is in progress
	length int  // its length so far

	asNumbers decoder[float32]
	asWords   decoder[string]
}

func (s *stream) close() {
	if s.pages != nil {
		s.pages.Close() // read-only, so the error doesn't matter
		s.pages = nil
	}
}

// advance makes the next rows available in the buffer as the range [s.from, s.to), and decodes more pages as
// needed.
func (s *stream) advance(rows int) error {
	if s.to+rows > s.ready {
		if s.texts {
			s.words = append(s.words[:0], s.words[s.to:]...)
		} else {
			s.numbers = append(s.numbers[:0], s.numbers[s.to*s.width:]...)
		}
		s.ready, s.to = s.ready-s.to, 0
	}
	for s.to+rows > s.ready {
		if s.pages == nil {
			if len(s.groups) == 0 {
				return fmt.Errorf("ends after %d rows: the file is damaged", s.row)
			}
			group := s.groups[0]
			s.groups = s.groups[1:]
			if group.NumRows() == 0 {
				continue
			}
			s.pages = group.ColumnChunks()[s.leaf.Index()].Pages()
		}
		page, err := s.pages.ReadPage()
		if errors.Is(err, io.EOF) {
			s.close()
			err = s.endList()
		} else if err == nil {
			err = s.take(page)
			parquet.Release(page)
		}
		if err != nil {
			return err
		}
	}
	s.from, s.to = s.to, s.to+rows
	return nil
}

// take decodes a Parquet page and appends its values to the stream's buffer.
func (s *stream) take(page parquet.Page) error {
	levels, full := page.DefinitionLevels(), byte(s.leaf.MaxDefinitionLevel())
	none := float32(math.NaN())
	if s.texts {
		present, err := s.asWords.decode(page, s.word)
		if err != nil {
			return err
		}
		s.words = spread(s.words, present, levels, full, "")
		s.row, s.ready = s.row+len(s.words)-s.ready, len(s.words)
		return nil
	}
	present, err := s.pageNumbers(page)
	if err != nil {
		return err
	}
	if s.leaf.MaxRepetitionLevel() == 0 {
		s.numbers = spread(s.numbers, present, levels, full, none)
		s.row, s.ready = s.row+len(s.numbers)-s.ready, len(s.numbers)
		return nil
	}
	for i, repetition := range page.RepetitionLevels() {
		if repetition == 0 {
			if err := s.endList(); err != nil {
				return err
			}
			s.listed = true
		}
		if levels[i] == full {
			s.numbers, present, s.length = append(s.numbers, present[0]), present[1:], s.length+1
		} else if int(levels[i]) >= s.element {
			s.numbers, s.length = append(s.numbers, none), s.length+1
		}
	}
	return nil
}

// endList completes the current row of a list column, and returns an error if its list has the wrong length. A row
// without a list gets one NaN per element.
func (s *stream) endList() error {
	switch {
	case !s.listed:
		return nil
	case s.length == 0:
		s.numbers = append(s.numbers, nans(s.width)...)
	case s.length != s.width:
		return fmt.Errorf("row %d has a list of %d values, and the first list has %d", s.row, s.length, s.width)
	}
	s.listed, s.length, s.ready, s.row = false, 0, s.ready+1, s.row+1
	return nil
}

// spread appends a page's non-null values to out, with a placeholder (none) inserted for each null. levels holds
// the Parquet definition levels, in which any level other than full marks a null.
func spread[T any](out, values []T, levels []byte, full byte, none T) []T {
	if len(levels) <= len(values) {
		return append(out, values...)
	}
	for _, level := range levels {
		if level == full {
			out, values = append(out, values[0]), values[1:]
		} else {
			out = append(out, none)
		}
	}
	return out
}

// pageNumbers returns the non-null values of a page. Plain float pages are converted in bulk.
func (s *stream) pageNumbers(page parquet.Page) ([]float32, error) {
	kind := s.leaf.Type().Kind()
	if page.Dictionary() != nil || kind != parquet.Float && kind != parquet.Double {
		return s.asNumbers.decode(page, s.float)
	}
	data := page.Data()
	if kind == parquet.Float {
		return data.Float(), nil
	}
	out := s.asNumbers.values[:0]
	for _, x := range data.Double() {
		out = append(out, float32(x))
	}
	s.asNumbers.values = out
	return out, nil
}

// float converts a Parquet value to float32. Unlike logicalType.number, it allows infinities.
func (s *stream) float(v parquet.Value) (float32, error) {
	switch v.Kind() {
	case parquet.Float:
		return v.Float(), nil
	case parquet.Double:
		return float32(v.Double()), nil
	}
	return s.number(v, true)
}

// word formats a Parquet value as a string. Unlike logicalType.text, it accepts floats in any column.
func (s *stream) word(v parquet.Value) (string, error) {
	switch v.Kind() {
	case parquet.Float:
		return strconv.FormatFloat(float64(v.Float()), 'f', -1, 32), nil
	case parquet.Double:
		return strconv.FormatFloat(v.Double(), 'f', -1, 64), nil
	}
	return s.text(v)
}

// decoder converts the values of Parquet pages to T. For dictionary-encoded pages, it converts each dictionary only
// once.
type decoder[T any] struct {
	dictionary      parquet.Dictionary
	entries, values []T
	buffer          []parquet.Value
}

// decode converts the non-null values of a page and returns them. The result is valid until the next call.
func (d *decoder[T]) decode(page parquet.Page, convert func(parquet.Value) (T, error)) ([]T, error) {
	d.values = d.values[:0]
	if page.NumNulls() == page.NumValues() {
		return nil, nil
	}
	dictionary := page.Dictionary()
	if dictionary == nil {
		if d.buffer == nil {
			d.buffer = make([]parquet.Value, 256)
		}
		err := pageValues(page.Values(), d.buffer, func(v parquet.Value) error {
			if v.IsNull() {
				return nil
			}
			x, err := convert(v)
			d.values = append(d.values, x)
			return err
		})
		return d.values, err
	}
	if dictionary != d.dictionary {
		d.dictionary, d.entries = dictionary, d.entries[:0]
		for i := range int32(dictionary.Len()) {
			x, err := convert(dictionary.Index(i))
			if err != nil {
				return nil, err
			}
			d.entries = append(d.entries, x)
		}
	}
	indices := page.Data()
	for _, i := range indices.Int32() {
		d.values = append(d.values, d.entries[i])
	}
	return d.values, nil
}
