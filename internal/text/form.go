// Package text decodes text files and parses the cells of tables. It handles UTF-8, UTF-16 and code pages, optional
// byte-order marks, the line endings of every system, and any field separator. All text readers use it, so that
// they interpret a file the same way.
package text

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// A Form describes a text file's encoding and line endings. The zero value is plain UTF-8.
type Form struct {
	Encoding string `json:"encoding,omitempty"` // empty for UTF-8
	Mark     int    `json:"mark,omitempty"`     // length of the byte-order mark
	CR       bool   `json:"cr,omitempty"`       // lines end in a carriage return alone
}

// errUTF32 rejects UTF-32, which no program writes by default.
var errUTF32 = errors.New("is UTF-32: save it as UTF-8")

// blockSize is the number of bytes decoded at a time.
const blockSize = 64 << 10

// Survey detects a text file's encoding and line endings, reading all of it if necessary. A byte-order mark takes
// precedence, followed by the encoding argument if it is not empty. Otherwise the text is UTF-8 unless its content
// shows that it is not.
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
			return form, errors.New("begins with a UTF-8 byte-order mark, but is not valid UTF-8: save it as UTF-8 again")
		}
	}
	start, _, err := form.decode(nil, block[form.Mark:n], n < blockSize)
	form.CR = err == nil && bom.OldLines(start)
	return form, err
}

// guess detects the encoding of a text that does not declare one. f must be positioned after the first block.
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

// complete returns the length of block without an incomplete trailing character.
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

// Decode converts a small file to UTF-8 without a byte-order mark, with lines that end in \n or \r\n.
func Decode(file []byte) ([]byte, error) { return DecodeAs(file, "") }

// DecodeAs is like Decode, with a user-supplied encoding as in Survey.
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
