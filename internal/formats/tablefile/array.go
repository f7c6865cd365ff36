package tablefile

import (
	"errors"
	"io"
	"regexp"
)

// arrayStart matches the beginning of a JSON array of objects in UTF-8, as pandas writes with orient="records".
var arrayStart = regexp.MustCompile(`^\x{feff}?\s*\[\s*\{\s*(?:"(?:[^"\\]|\\.)*"\s*:|\})`)

// arrayLines turns a JSON array into JSON Lines while it is read, so that line n has element n. It only
// replaces brackets, commas and line breaks. The readers of lines check the rest.
type arrayLines struct {
	in              io.Reader
	open, closed    bool // the array has begun, and has ended
	depth           int  // within an element
	quoted, escaped bool
}

func (a *arrayLines) Read(p []byte) (int, error) {
	n, err := a.in.Read(p)
	for i, c := range p[:n] {
		switch {
		case a.escaped:
			a.escaped = false
		case a.quoted:
			a.quoted, a.escaped = c != '"', c == '\\'
		case c == '"':
			a.quoted = true
		case c == '[' && a.depth == 0 && !a.open:
			a.open, a.closed, p[i] = true, false, ' '
		case c == ']' && a.depth == 0 && a.open:
			a.open, a.closed, p[i] = false, true, '\n'
		case c == '[' || c == '{':
			a.depth++
		case c == ']' || c == '}':
			a.depth--
		case c == ',' && a.depth == 0 && a.open:
			p[i] = '\n'
		case (c == '\n' || c == '\r') && !a.closed:
			p[i] = ' '
		}
	}
	if errors.Is(err, io.EOF) && a.open {
		err = errors.New("its JSON array is not closed")
	}
	return n, err
}
