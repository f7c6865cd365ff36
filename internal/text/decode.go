package text

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// named resolves a user-supplied encoding name, which must be UTF-8 or a single-byte encoding.
func named(name string) (string, error) {
	plain := plainName(name)
	if plain == "utf8" || plain == "ascii" || plain == "usascii" {
		return "", nil
	}
	if page := page(name); page != nil {
		return page.String(), nil
	}
	return "", fmt.Errorf("%q is not a supported encoding: want utf-8 or a code page such as windows-1252, or convert the file to UTF-8", name)
}

// plainName returns an encoding name in lower case, without punctuation and spaces.
func plainName(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// page returns the code page with the given name, or nil.
func page(name string) *charmap.Charmap {
	plain := plainName(name)
	switch plain {
	case "latin1":
		plain = "iso88591"
	case "macroman", "mac":
		plain = "macintosh"
	}
	number, isPage := strings.CutPrefix(plain, "cp")
	for _, e := range charmap.All {
		c, ok := e.(*charmap.Charmap)
		if !ok {
			continue
		}
		switch known := plainName(c.String()); {
		case known == plain,
			isPage && (known == "windows"+number || known == "ibmcodepage"+number),
			known == "ibmcodepage"+strings.TrimPrefix(plain, "ibm"):
			return c
		}
	}
	return nil
}

// decode appends block to out as UTF-8. rest holds an incomplete trailing character, which belongs at the start of
// the next block.
func (f Form) decode(out, block []byte, last bool) (text, rest []byte, err error) {
	switch e := bom.Encoding(f.Encoding); e {
	case bom.UTF8:
		return append(out, block...), nil, nil
	case bom.UTF16LE, bom.UTF16BE:
		out, rest = e.Append(out, block, last)
		return out, rest, nil
	}
	page := page(f.Encoding)
	if page == nil {
		return nil, nil, fmt.Errorf("%q is not a known encoding", f.Encoding)
	}
	for _, b := range block {
		if b < utf8.RuneSelf {
			out = append(out, b)
		} else {
			out = utf8.AppendRune(out, page.DecodeByte(b))
		}
	}
	return out, nil, nil
}

// A Place is the position of a row in an encoded file. To reach the row, start decoding at the file offset File,
// and discard the first Skip bytes of decoded text.
type Place struct{ File, Skip int64 }

// A Reader decodes a file to UTF-8 without a byte-order mark, with lines that end in \n or \r\n.
type Reader struct {
	form  Form
	file  io.Reader
	block []byte // raw bytes from the file
	kept  int    // number of bytes in block that are not decoded yet
	text  []byte
	next  []byte // the unread part of text
	end   error

	// Where blocks begin: in the file, and in the text.
	begins []struct{ file, text int64 }
	read   int64 // number of decoded bytes returned so far
	at     int64 // file offset after the block
}

// Open returns a Reader that starts at from. The zero Place is the start of the file.
func (f Form) Open(file io.ReadSeeker, from Place) (*Reader, error) {
	r := &Reader{form: f, file: file, at: max(from.File, int64(f.Mark))}
	if _, err := file.Seek(r.at, io.SeekStart); err != nil {
		return nil, err
	}
	_, err := io.CopyN(io.Discard, r, from.Skip)
	return r, err
}

// plain reports whether the file needs no decoding.
func (r *Reader) plain() bool { return r.form.Encoding == "" }

// Read implements io.Reader, returning the decoded UTF-8 text.
func (r *Reader) Read(p []byte) (int, error) {
	if r.plain() {
		n, err := r.file.Read(p)
		if r.form.CR {
			bom.EndLines(p[:n])
		}
		return n, err
	}
	for len(r.next) == 0 {
		if r.end != nil {
			return 0, r.end
		}
		r.fill()
	}
	n := copy(p, r.next)
	r.next = r.next[n:]
	r.read += int64(n)
	return n, nil
}

// fill decodes the next block.
func (r *Reader) fill() {
	if r.block == nil {
		r.block = make([]byte, blockSize)
	}
	n, err := io.ReadFull(r.file, r.block[r.kept:])
	last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil {
		r.end = err
		if last {
			r.end = io.EOF
		}
	}
	r.begins = append(r.begins, struct{ file, text int64 }{r.at - int64(r.kept), r.read})
	r.at += int64(n)
	text, rest, err := r.form.decode(r.text[:0], r.block[:r.kept+n], last)
	if last && len(rest) > 0 && err == nil {
		err = fmt.Errorf("ends within a character of %s: it was cut off", r.form.Encoding)
	}
	if err != nil {
		r.end = err
	}
	r.text, r.next = text, text
	r.kept = copy(r.block, rest)
	if r.form.CR {
		bom.EndLines(text)
	}
}

// Place converts an offset in the text, counted from where reading began, to a Place. Offsets must increase from
// call to call.
func (r *Reader) Place(at int64) Place {
	if r.plain() {
		return Place{File: r.at + at}
	}
	for len(r.begins) > 1 && r.begins[1].text <= at {
		r.begins = r.begins[1:]
	}
	if len(r.begins) == 0 {
		return Place{File: int64(r.form.Mark)}
	}
	return Place{File: r.begins[0].file, Skip: at - r.begins[0].text}
}
