// Package bom decodes UTF-8 and UTF-16 text with the line endings of any system. It detects the encoding from the
// byte-order mark, or from the bytes if there is none. It suffices for programs that read only ASCII content, such
// as host names and keys. For legacy code pages, use package text.
package bom

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// An Encoding is a text encoding that a byte-order mark can identify.
type Encoding string

// The encodings.
const (
	UTF8    Encoding = ""
	UTF16LE Encoding = "UTF-16LE"
	UTF16BE Encoding = "UTF-16BE"
	UTF32   Encoding = "UTF-32" // detected but not decoded
)

// marks lists the byte-order marks. UTF-32 comes before UTF-16, whose mark is a prefix of it.
var marks = []struct {
	bytes    string
	encoding Encoding
}{
	{"\xef\xbb\xbf", UTF8},
	{"\xff\xfe\x00\x00", UTF32},
	{"\x00\x00\xfe\xff", UTF32},
	{"\xff\xfe", UTF16LE},
	{"\xfe\xff", UTF16BE},
}

// Of detects the encoding from the first bytes of a text. It also returns the length of the byte-order mark and
// whether the result is certain.
func Of(block []byte) (e Encoding, mark int, sure bool) {
	for _, m := range marks {
		if bytes.HasPrefix(block, []byte(m.bytes)) {
			return m.encoding, len(m.bytes), true
		}
	}
	// Without a mark, the zero bytes of Latin letters reveal UTF-16 and its byte order.
	var zeros [2]int
	for i, b := range block {
		if b == 0 {
			zeros[i%2]++
		}
	}
	switch few := len(block) / 4; {
	case len(block)%2 != 0:
	case zeros[1] > few && zeros[0] == 0:
		return UTF16LE, 0, true
	case zeros[0] > few && zeros[1] == 0:
		return UTF16BE, 0, true
	}
	return UTF8, 0, false
}

// Append appends a block of UTF-16 to out as UTF-8. rest holds an incomplete trailing character, which belongs at
// the start of the next block.
func (e Encoding) Append(out, block []byte, last bool) (text, rest []byte) {
	low, high := 0, 1
	if e == UTF16BE {
		low, high = 1, 0
	}
	unit := func(at int) rune { return rune(block[at+low]) | rune(block[at+high])<<8 }
	at := 0
	for ; at+2 <= len(block); at += 2 {
		r := unit(at)
		if utf16.IsSurrogate(r) {
			if at+4 > len(block) && !last {
				break
			}
			pair := utf8.RuneError
			if at+4 <= len(block) {
				pair = utf16.DecodeRune(r, unit(at+2))
			}
			r = pair
			if pair != utf8.RuneError {
				at += 2
			}
		}
		out = utf8.AppendRune(out, r)
	}
	return out, block[at:]
}

// OldLines reports whether lines end in a bare carriage return, as on classic Mac OS.
func OldLines(text []byte) bool {
	return len(text) > 0 && bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text[:len(text)-1], '\r') >= 0
}

// EndLines converts classic Mac OS line endings in place, by replacing every carriage return with a line feed.
func EndLines(text []byte) {
	for i, b := range text {
		if b == '\r' {
			text[i] = '\n'
		}
	}
}

// Decode converts a small file to UTF-8 without a byte-order mark, with lines that end in \n or \r\n. It is meant
// for ASCII content, such as host names, tokens and keys. Other bytes, as in comments, are left unchanged.
func Decode(file []byte) []byte {
	e, mark, _ := Of(file)
	text := file[mark:]
	switch e {
	case UTF32:
		return file
	case UTF16LE, UTF16BE:
		text, _ = e.Append(nil, text, true)
	}
	if OldLines(text) {
		text = bytes.Clone(text)
		EndLines(text)
	}
	return text
}
