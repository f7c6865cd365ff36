package v2

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
)

// Cut extracts the numeric arrays that are values of key from a JSON text. These arrays make up nearly all of a
// large request. Cut returns them along with a short text for encoding/json, in which each array is replaced by its
// index: {"data":[0.5,…]} becomes {"data":[0]}. The arrays are not validated; Numbers does that.
//
// Cut is a fast path for the simple requests that clients normally send. For any other text, valid or not, ok is
// false and the caller should decode the whole text with encoding/json.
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
		// encoding/json matches keys case-insensitively.
		if len(name) != len(key) || !strings.EqualFold(string(name), key) {
			continue
		}
		at := blank(text, i)
		if at == len(text) || text[at] != ':' {
			continue // a string value that equals the key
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

// Pasted returns the original array for a placeholder, such as [0], that [Cut] left in the shortened JSON. arrays
// is the list that Cut returned.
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

// Elements splits an array of numeric arrays into its elements, without validating the numbers.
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

// closing returns the index just after the JSON array that opens at text[i]. It returns -1 if the array is not
// closed, or if it contains a string or an object.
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

// blank returns the index of the first non-whitespace byte at or after i.
func blank(text []byte, i int) int {
	for i < len(text) && (text[i] == ' ' || text[i] == '\n' || text[i] == '\t' || text[i] == '\r') {
		i++
	}
	return i
}
