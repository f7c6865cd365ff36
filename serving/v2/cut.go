package v2

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// Cut takes the arrays of numbers out that follow key in a JSON text, which are nearly all of
// a large request, and leaves a short text for encoding/json, where each array is that of its
// index: {"data":[0.5,…]} becomes {"data":[0]}. The arrays aren't checked, Numbers does that.
//
// It is for the plain requests that clients send. Of all else, be it valid or not, ok is
// false, and encoding/json is to read the whole text.
func Cut(text []byte, key string) (short []byte, arrays [][]byte, ok bool) {
	short = make([]byte, 0, 256)
	for i := 0; i < len(text); {
		c := text[i]
		if c != '"' {
			if c >= 0x80 {
				return nil, nil, false
			}
			short = append(short, c)
			i++
			continue
		}
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return nil, nil, false
		}
		name := text[i+1 : i+1+n]
		for _, c := range name {
			// Escapes and Unicode might spell the key in another way.
			if c == '\\' || c >= 0x80 {
				return nil, nil, false
			}
		}
		end := i + n + 2
		short = append(short, text[i:end]...)
		i = end
		// encoding/json takes a key in capitals, too.
		if len(name) != len(key) || !strings.EqualFold(string(name), key) {
			continue
		}
		at := blank(text, i)
		if at == len(text) || text[at] != ':' {
			continue // a value that reads like the key
		}
		if at = blank(text, at+1); at == len(text) || text[at] != '[' {
			return nil, nil, false
		}
		if end = closing(text, at); end < 0 {
			return nil, nil, false
		}
		short = append(short, ':', '[')
		short = strconv.AppendInt(short, int64(len(arrays)), 10)
		short = append(short, ']')
		arrays = append(arrays, text[at:end])
		i = end
	}
	return short, arrays, true
}

// Pasted is the array that Cut has left an index of.
func Pasted(index json.RawMessage, arrays [][]byte) (array []byte, ok bool) {
	if len(index) < 3 {
		return nil, false
	}
	n, err := strconv.Atoi(string(index[1 : len(index)-1]))
	if err != nil || n < 0 || n >= len(arrays) {
		return nil, false
	}
	return arrays[n], true
}

// Elements splits an array of arrays of numbers, which aren't checked.
func Elements(array []byte) (elements []json.RawMessage, ok bool) {
	for i := blank(array, 1); i < len(array) && array[i] == '['; i = blank(array, i+1) {
		end := closing(array, i)
		if end < 0 {
			return nil, false
		}
		elements = append(elements, array[i:end])
		i = blank(array, end)
		if i == len(array)-1 && array[i] == ']' {
			return elements, true
		}
		if i == len(array) || array[i] != ',' {
			return nil, false
		}
	}
	return nil, false
}

// closing is the place behind the bracket that closes the one at i, or -1 if there is none or
// something else than arrays of numbers in between.
func closing(text []byte, i int) int {
	depth := 0
	for ; i < len(text); i++ {
		switch c := text[i]; {
		case c == '[':
			depth++
		case c == ']':
			depth--
			if depth == 0 {
				return i + 1
			}
		case c == '"' || c == '{':
			return -1
		}
	}
	return -1
}

// blank is the first place from i on that isn't white space.
func blank(text []byte, i int) int {
	for i < len(text) && (text[i] == ' ' || text[i] == '\n' || text[i] == '\t' || text[i] == '\r') {
		i++
	}
	return i
}
