package parquet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// stream decodes one Parquet column for a Cursor into a buffer of numbers or strings. It converts only the rows that
// are asked for, so that the buffers of many columns stay in the CPU cache. Lists are converted a page at a time.
type stream struct {
	column
	width int // values per row
	texts bool

	groups []parquet.RowGroup // not yet started
	pages  parquet.Pages      // of the current row group; nil between groups
	page   parquet.Page       // the current page, or nil
	left   int                // number of its values, including nulls, that are not yet in the buffer
	levels []byte             // their definition levels; nil if the page has no nulls

	numbers  []float32
	words    []string
	from, to int // the buffered rows that the last Read returned
	ready    int // number of complete rows in the buffer
	row      int // file index of the row after the complete rows

	listed   bool      // a list is in progress
	length   int       // its length so far
	elements []float32 // the non-null values of a page of lists
	spelled  []string  // the same as text

	asNumbers decoder[float32]
	asWords   decoder[string]
}

func (s *stream) close() {
	parquet.Release(s.page)
	s.page, s.left = nil, 0
	if s.pages != nil {
		s.pages.Close() // read-only, so the error doesn't matter
		s.pages = nil
	}
}

// advance makes the next rows available in the buffer as the range [s.from, s.to), and decodes more pages as
// needed.
func (s *stream) advance(rows int) (err error) {
	if s.to+rows > s.ready {
		if s.texts {
			s.words = append(s.words[:0], s.words[s.to*s.width:]...)
		} else {
			s.numbers = append(s.numbers[:0], s.numbers[s.to*s.width:]...)
		}
		s.ready, s.to = s.ready-s.to, 0
	}
	for s.to+rows > s.ready {
		switch {
		case s.left == 0:
			err = s.nextPage()
		case s.leaf.MaxRepetitionLevel() > 0:
			err = s.takeLists()
		default:
			s.take(min(s.left, s.to+rows-s.ready))
		}
		if err != nil {
			return err
		}
	}
	s.from, s.to = s.to, s.to+rows
	return nil
}

// nextPage reads the column's next page. At the end of a row group, it only completes the last row.
func (s *stream) nextPage() error {
	for s.pages == nil {
		if len(s.groups) == 0 {
			return fmt.Errorf("ends after %d rows: the file is damaged", s.row)
		}
		if group := s.groups[0]; group.NumRows() != 0 {
			s.pages = group.ColumnChunks()[s.leaf.Index()].Pages()
		}
		s.groups = s.groups[1:]
	}
	page, err := s.pages.ReadPage()
	if errors.Is(err, io.EOF) {
		s.close()
		return s.endList()
	}
	if err != nil {
		return err
	}
	parquet.Release(s.page)
	s.page, s.levels = page, nil
	if page.NumNulls() > 0 {
		s.levels = page.DefinitionLevels()
	}
	if s.texts {
		err = s.asWords.load(page, s.pageWords)
	} else {
		err = s.asNumbers.load(page, s.pageNumbers)
	}
	if err == nil {
		s.left = int(page.NumValues())
	}
	return err
}

// take appends the next rows of the current page to the buffer. The column must not have lists.
func (s *stream) take(rows int) {
	levels, present := s.consume(rows)
	full := byte(s.leaf.MaxDefinitionLevel())
	if s.texts {
		s.words = spread(s.asWords.take(s.words, present), present, levels, full, "")
	} else {
		s.numbers = spread(s.asNumbers.take(s.numbers, present), present, levels, full, float32(math.NaN()))
	}
	s.ready += rows
}

// consume moves past the next rows of the current page. It returns their definition levels, or nil if the page has
// no nulls, and the number of them that are not null.
func (s *stream) consume(rows int) (levels []byte, present int) {
	s.left, s.row = s.left-rows, s.row+rows
	if s.levels == nil {
		return nil, rows
	}
	levels, s.levels = s.levels[:rows], s.levels[rows:]
	return levels, bytes.Count(levels, []byte{byte(s.leaf.MaxDefinitionLevel())})
}

// skip moves past the first rows of a new stream. Only lists need to be copied to the buffer.
func (s *stream) skip(rows int) (err error) {
	for rows > 0 && err == nil {
		n := min(rows, s.left)
		switch {
		case s.leaf.MaxRepetitionLevel() > 0:
			n = min(rows, 1024)
			err = s.advance(n)
		case n == 0:
			err = s.nextPage()
		default:
			_, present := s.consume(n)
			s.asNumbers.taken += present
			s.asWords.taken += present
		}
		rows -= n
	}
	return err
}

// takeLists appends all values of the current page to the buffer. The column must have lists.
func (s *stream) takeLists() error {
	present := bytes.Count(s.page.DefinitionLevels(), []byte{byte(s.leaf.MaxDefinitionLevel())})
	s.left = 0
	if s.texts {
		s.spelled = s.asWords.take(s.spelled[:0], present)
		return appendLists(s, &s.words, s.spelled, "")
	}
	s.elements = s.asNumbers.take(s.elements[:0], present)
	return appendLists(s, &s.numbers, s.elements, float32(math.NaN()))
}

// appendLists appends the current page's lists to the buffer out. present holds their values other than nulls, for
// which it appends none.
func appendLists[T any](s *stream, out *[]T, present []T, none T) error {
	levels, full := s.page.DefinitionLevels(), byte(s.leaf.MaxDefinitionLevel())
	for i, repetition := range s.page.RepetitionLevels() {
		if repetition == 0 {
			if err := s.endList(); err != nil {
				return err
			}
			s.listed = true
		}
		if levels[i] == full {
			*out, present, s.length = append(*out, present[0]), present[1:], s.length+1
		} else if int(levels[i]) >= s.element {
			*out, s.length = append(*out, none), s.length+1
		}
	}
	return nil
}

// endList completes the current row of a list column, and returns an error if its list has the wrong length. A row
// without a list gets one null per element.
func (s *stream) endList() error {
	switch {
	case !s.listed:
		return nil
	case s.length == 0 && s.texts:
		s.words = append(s.words, make([]string, s.width)...)
	case s.length == 0:
		s.numbers = append(s.numbers, nans(s.width)...)
	case s.length != s.width:
		return fmt.Errorf("row %d has a list of %d values, and the first list has %d", s.row, s.length, s.width)
	}
	s.listed, s.length, s.ready, s.row = false, 0, s.ready+1, s.row+1
	return nil
}

// spread inserts a placeholder (none) for each null among the last present values of out. levels holds the Parquet
// definition levels of those values and nulls, in which any level other than full marks a null.
func spread[T any](out []T, present int, levels []byte, full byte, none T) []T {
	if len(levels) <= present {
		return out
	}
	out = append(out, make([]T, len(levels)-present)...)
	last := out[len(out)-len(levels):]
	for i, level := range slices.Backward(levels) {
		if level == full {
			present--
			last[i] = last[present]
		} else {
			last[i] = none
		}
	}
	return out
}

// pageNumbers returns the non-null values of a page without a dictionary. Floats stay in the page's memory, and other
// types are appended to the empty slice out. Doubles and plain integers are converted in bulk.
func (s *stream) pageNumbers(out []float32, page parquet.Page) ([]float32, error) {
	switch data, kind := page.Data(), s.leaf.Type().Kind(); {
	case kind == parquet.Float:
		return data.Float(), nil
	case kind == parquet.Double:
		return appendRounded(out, data.Double()), nil
	case kind == parquet.Int32 && s.kind == plain:
		return appendRounded(out, data.Int32()), nil
	case kind == parquet.Int64 && s.kind == plain:
		return appendRounded(out, data.Int64()), nil
	}
	return appendConverted(out, page, func(v parquet.Value) (float32, error) { return s.number(v, true) })
}

// appendRounded appends values to out, rounded as by logicalType.number. It allows infinities.
func appendRounded[T int32 | int64 | float64](out []float32, values []T) []float32 {
	out = slices.Grow(out, len(values))
	for _, x := range values {
		out = append(out, float32(float64(x)))
	}
	return out
}

// pageWords appends the non-null values of a page without a dictionary to out, as text.
func (s *stream) pageWords(out []string, page parquet.Page) ([]string, error) {
	return appendConverted(out, page, s.word)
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

// appendConverted converts the non-null values of a page one by one, and appends them to out.
func appendConverted[T any](out []T, page parquet.Page, convert func(parquet.Value) (T, error)) ([]T, error) {
	err := pageValues(page.Values(), make([]parquet.Value, 256), func(v parquet.Value) error {
		if v.IsNull() {
			return nil
		}
		x, err := convert(v)
		out = append(out, x)
		return err
	})
	return out, err
}
