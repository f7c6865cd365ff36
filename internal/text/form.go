// Package text reads text files as people save them: with a byte-order mark or without, in UTF-8,
// in UTF-16 or in a code page, with the line ends of any system, and tables with any separator.
// All readers of text get their answers here, so that they agree on what a file says.
package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// Form is how a text is stored. The zero value is plain UTF-8.
type Form struct {
	Encoding string `json:"encoding,omitempty"` // empty for UTF-8
	Mark     int    `json:"mark,omitempty"`     // length of the byte-order mark
	CR       bool   `json:"cr,omitempty"`       // lines end in a carriage return alone
}

// errUTF32 is a form that no program writes by default.
var errUTF32 = errors.New("is UTF-32: save it as UTF-8")

// blockSize is how much of a file is decoded at once.
const blockSize = 64 << 10

// Survey finds out how a text is stored, from the whole of it. A byte-order mark decides; else
// encoding does, if the user has named one; else it is UTF-8 unless the text says otherwise.
func Survey(f io.ReadSeeker, encoding string) (Form, error) {
	block := make([]byte, blockSize)
	n, err := io.ReadFull(f, block)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return Form{}, err
	}
	marked, mark, sure := bom.Of(block[:n])
	form := Form{Encoding: string(marked), Mark: mark}
	switch {
	case marked == bom.UTF32:
		return form, errUTF32
	case marked != bom.UTF8:
	case !sure && encoding != "", encoding == "utf-8":
		if form.Encoding, err = named(encoding); err != nil {
			return form, err
		}
	default:
		if form.Encoding, err = guess(f, block[:n]); err != nil {
			return form, err
		}
		if sure && form.Encoding != "" {
			return form, errors.New("begins with the mark of UTF-8, but has other bytes: save it as UTF-8 anew")
		}
	}
	start, _, err := form.decode(nil, block[form.Mark:n], n < blockSize)
	form.CR = err == nil && bom.OldLines(start)
	return form, err
}

// guess is the encoding of a text that doesn't name any. f stands after its first block.
func guess(f io.ReadSeeker, first []byte) (string, error) {
	block := make([]byte, blockSize)
	n := copy(block, first)
	for {
		whole := complete(block[:n])
		if !utf8.Valid(block[:whole]) {
			break
		}
		kept := copy(block, block[whole:n])
		more, err := io.ReadFull(f, block[kept:])
		n = kept + more
		if more == 0 && errors.Is(err, io.EOF) {
			if kept == 0 {
				return "", nil
			}
			break
		}
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return "", err
		}
	}
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return "", err
	}
	return codePage(f)
}

// complete is the length of block without a character that its end may cut off.
func complete(block []byte) int {
	for i := len(block) - 1; i >= 0 && i >= len(block)-utf8.UTFMax; i-- {
		if utf8.RuneStart(block[i]) {
			if !utf8.FullRune(block[i:]) {
				return i
			}
			break
		}
	}
	return len(block)
}

// Decode is a small text as UTF-8 without a byte-order mark, whose lines end in \n or \r\n.
func Decode(file []byte) ([]byte, error) { return DecodeAs(file, "") }

// DecodeAs is Decode for a text whose encoding the user has named, as for Survey.
func DecodeAs(file []byte, encoding string) ([]byte, error) {
	form, err := Survey(bytes.NewReader(file), encoding)
	if err != nil {
		return nil, err
	}
	out, rest, err := form.decode(nil, file[form.Mark:], true)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("ends within a character of %s: it was cut off", form.Encoding)
	}
	if form.CR {
		bom.EndLines(out)
	}
	return out, err
}
