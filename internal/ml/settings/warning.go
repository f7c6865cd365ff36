package settings

import (
	"fmt"
	"strings"
	"unicode"
)

// A Warning collects the ignored settings and tensors of a model, so that they can be reported in one line. The
// zero value is empty.
type Warning struct{ parts []string }

// Add records the unknown and unsupported settings that [Check] found in the named file, if there are any.
func (w *Warning) Add(file string, f Findings) {
	w.List("unknown settings in "+file, f.Unknown)
	w.List("unsupported settings in "+file, f.Unsupported)
}

// List adds a list of ignored items, such as settings or tensors, to the warning. kind is the list's label. An
// empty list adds nothing.
func (w *Warning) List(kind string, names []string) {
	if len(names) > 0 {
		w.parts = append(w.parts, kind+": "+Some(names))
	}
}

// line returns the warning about a model or tokenizer, without control characters, or "" if there is none.
func (w *Warning) line(subject string) string {
	if len(w.parts) == 0 {
		return ""
	}
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, fmt.Sprintf("warning: %s: ignoring %s", subject, strings.Join(w.parts, "; ")))
}

// Some joins names for a message. If the list gets too long, it ends with a count of the omitted names.
func Some(names []string) string {
	const mostBytes = 600
	list := ""
	for i, name := range names {
		if len(list) > mostBytes {
			return fmt.Sprintf("%s and %d more", list, len(names)-i)
		}
		if i > 0 {
			list += ", "
		}
		list += fmt.Sprintf("%.120s", name)
	}
	return list
}
