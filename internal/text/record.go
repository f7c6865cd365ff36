package text

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/csv"
	"errors"
	"io"
	"math/bits"
	"strings"
	"unicode"
	"unsafe"
)

// records splits a text into fields like encoding/csv, but is several times faster on records without quotes.
type records struct {
	in         *bufio.Reader
	comma      string
	loose      bool // spaces may precede an opening quote
	emptyLines bool // an empty line is a record with one empty field

	position       // position of the last record
	next     int64 // offset of the next record
	lines    int   // number of lines before the next record

	long   []byte // a record that the reader's buffer doesn't hold
	fields []string
}

// position is the location of a CSV record in the decoded text.
type position struct {
	line   int   // line on which the record begins
	at     int64 // byte offset at which it begins
	quoted bool  // whether it has quotes
	breaks []int // line breaks before each field, if the record has any
}

func newRecords(in io.Reader, comma rune, loose bool) *records {
	if comma == 0 {
		comma = ','
	}
	return &records{in: bufio.NewReaderSize(in, 8<<10), comma: string(comma), loose: loose}
}

// read returns the next record. The fields point into a buffer and are valid until the next call.
func (r *records) read() ([]string, error) {
	for {
		raw, quotes, err := r.raw()
		if err != nil {
			return nil, err
		}
		breaks := 1
		if quotes > 0 {
			breaks = bytes.Count(raw, []byte("\n"))
		}
		r.at, r.line, r.quoted = r.next, r.lines+1, quotes > 0
		r.next, r.lines = r.next+int64(len(raw)), r.lines+breaks
		raw = bytes.TrimSuffix(bytes.TrimSuffix(raw, []byte("\n")), []byte("\r"))
		if len(raw) == 0 && !r.emptyLines {
			continue
		}
		record := unsafe.String(unsafe.SliceData(raw), len(raw))
		r.fields, r.breaks = r.fields[:0], r.breaks[:0]
		if quotes > 0 {
			return r.unquote(strings.ReplaceAll(record, "\r\n", "\n"))
		}
		if len(r.comma) == 1 {
			record = r.split(raw, record)
		}
		for more := true; more; {
			var field string
			field, record, more = strings.Cut(record, r.comma)
			r.fields = append(r.fields, field)
		}
		return r.fields, nil
	}
}

// split splits a CSV record without quotes into r.fields. It scans for separators eight bytes at a time, because
// numeric fields are too short for a search per field to pay off. A tail of fewer than eight bytes is not scanned.
// split returns the text after the last separator that it found.
func (r *records) split(raw []byte, record string) (rest string) {
	const ones, low = 0x0101010101010101, 0x7f7f7f7f7f7f7f7f
	fields, commas, begin := r.fields, ones*uint64(r.comma[0]), 0
	for at := 0; at+8 <= len(raw); at += 8 {
		word := binary.LittleEndian.Uint64(raw[at:]) ^ commas
		for found := ^(word&low + low | word | low); found != 0; found &= found - 1 {
			end := at + bits.TrailingZeros64(found)/8
			fields, begin = append(fields, record[begin:end]), end+1
		}
	}
	r.fields = fields
	return record[begin:]
}

// raw returns the bytes of a record, up to and including the first line ending outside quotes.
func (r *records) raw() (raw []byte, quotes int, err error) {
	r.long = r.long[:0]
	for {
		line, err := r.in.ReadSlice('\n')
		quotes += bytes.Count(line, []byte(`"`))
		ended := err == nil && quotes%2 == 0
		if ended && len(r.long) == 0 {
			return line, quotes, nil
		}
		r.long = append(r.long, line...)
		switch {
		case ended, errors.Is(err, io.EOF) && len(r.long) > 0, len(r.long) > longest:
			return r.long, quotes, nil
		case err != nil && !errors.Is(err, bufio.ErrBufferFull):
			return nil, 0, err
		}
	}
}

// longest is the maximum size of a CSV record in bytes. It limits the memory that an unclosed quote can consume.
const longest = 64 << 20

// unquote splits a CSV record that contains quotes into its unquoted fields.
func (r *records) unquote(record string) ([]string, error) {
	rest, breaks := record, 0
	for {
		r.breaks = append(r.breaks, breaks)
		if r.loose {
			rest = strings.TrimLeftFunc(rest, unicode.IsSpace)
		}
		var field string
		var more bool
		if !strings.HasPrefix(rest, `"`) {
			field, rest, more = strings.Cut(rest, r.comma)
			if strings.Contains(field, `"`) {
				return r.slowly(record)
			}
		} else {
			rest = rest[1:]
			for {
				part, after, closed := strings.Cut(rest, `"`)
				if !closed {
					return r.slowly(record)
				}
				field += part
				if strings.HasPrefix(after, `"`) {
					field, rest = field+`"`, after[1:]
					continue
				}
				if rest, more = strings.CutPrefix(after, r.comma); !more && after != "" {
					return r.slowly(record)
				}
				break
			}
			breaks += strings.Count(field, "\n")
		}
		r.fields = append(r.fields, field)
		if !more {
			return r.fields, nil
		}
	}
}

// slowly parses a malformed record with encoding/csv to get a precise error.
func (r *records) slowly(record string) ([]string, error) {
	c := csv.NewReader(strings.NewReader(record + "\r\n"))
	c.Comma, c.TrimLeadingSpace = []rune(r.comma)[0], r.loose
	fields, err := c.Read()
	var parse *csv.ParseError
	if errors.As(err, &parse) {
		return nil, &ParseError{parse.Line + r.line - 1, parse.Column, parse.Err}
	}
	return fields, err
}

// lineOf returns the 1-based line on which a field begins.
func (r *records) lineOf(field int) int {
	if field < len(r.breaks) {
		return r.line + r.breaks[field]
	}
	return r.line
}
