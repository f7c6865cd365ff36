// Package bom reads a text as its byte-order mark says, or as the bytes show without one: in UTF-8 or
// UTF-16, with the line ends of any system. It is for programs that read nothing but names and keys;
// package text knows code pages too.
package bom

import (
	"bytes"
	"unicode/utf16"
	"unicode/utf8"
)

// Encoding is one that a mark can name.
type Encoding string

// The encodings, by their names.
const (
	UTF8    Encoding = ""
	UTF16LE Encoding = "UTF-16LE"
	UTF16BE Encoding = "UTF-16BE"
	UTF32   Encoding = "UTF-32" // which nothing here decodes
)

// marks are the byte-order marks. That of UTF-32 begins like one of UTF-16.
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

// Of is what the first bytes of a text say of it, how long its mark is, and whether that is sure.
func Of(block []byte) (e Encoding, mark int, sure bool) {
	for _, m := range marks {
		if bytes.HasPrefix(block, []byte(m.bytes)) {
			return m.encoding, len(m.bytes), true
		}
	}
	// Without a mark, the zeros of Latin letters tell UTF-16 and its order.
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

// Append appends a block of UTF-16 to out as UTF-8. rest is what the next block begins with: a
// character that is cut off.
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

// OldLines says whether lines end in a carriage return alone, as on old Macs.
func OldLines(text []byte) bool {
	return len(text) > 0 && bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text[:len(text)-1], '\r') >= 0
}

// EndLines turns the line ends of old Macs into today's, in place.
func EndLines(text []byte) {
	for i, b := range text {
		if b == '\r' {
			text[i] = '\n'
		}
	}
}

// Decode is a small file as UTF-8 without a mark, whose lines end in \n or \r\n. Its words are to be
// ASCII, such as names of hosts, tokens and keys: what else stands in comments stays as it is.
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
