package chat

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/ardanlabs/jinja"
)

// textsName names the Jinja variable that holds a template's literal text, which liftTexts extracts from between
// the tags.
const textsName = "_gorun_texts"

// A tag is a Jinja expression {{ … }}, statement {% … %} or comment {# … #}.
type tag struct {
	kind          byte // second character of the opening delimiter
	body          string
	before, after byte // the sign inside each delimiter: '-', '+' or 0
}

// liftTexts applies Jinja's whitespace rules, with trim_blocks and lstrip_blocks, and returns a template that
// consists only of tags. The literal text between the tags becomes the elements of a list variable.
//
// The library's own whitespace handling is wrong: it trims text that is not adjacent to the tag. For example, it
// drops the newline of "{% if x %}{{ y }}\n", and a single newline can change a model's output.
func liftTexts(source string) (lifted string, texts []jinja.Value) {
	source = strings.TrimSuffix(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(source), "\n")
	var out strings.Builder
	last := tag{kind: '{'}
	for first := true; ; first = false {
		text, next, rest, found := cutTag(source)
		if text = trim(text, last, next, first); text != "" {
			fmt.Fprintf(&out, "{{ %s[%d] }}", textsName, len(texts))
			texts = append(texts, jinja.NewString(text))
		}
		if !found {
			return out.String() + rest, texts // the library reports an unterminated tag
		}
		if next.kind != '#' {
			fmt.Fprintf(&out, "{%c %s %s", next.kind, rewrite(next.body), closer(next.kind))
		}
		last, source = next, rest
	}
}

// trim strips whitespace from the literal text between two Jinja tags, as those tags specify. first is set for the
// text at the start of the template.
func trim(text string, left, right tag, first bool) string {
	switch line := strings.LastIndexByte(text, '\n') + 1; {
	case right.before == '-':
		text = strings.TrimRightFunc(text, unicode.IsSpace)
	case right.before == 0 && right.kind != '{' && (line > 0 || first) && strings.TrimSpace(text[line:]) == "":
		text = text[:line]
	}
	switch {
	case left.after == '-':
		text = strings.TrimLeftFunc(text, unicode.IsSpace)
	case left.after == 0 && left.kind != '{':
		text = strings.TrimPrefix(text, "\n")
	}
	return text
}

func closer(kind byte) string {
	if kind == '{' {
		return "}}"
	}
	return string(kind) + "}"
}

// cutTag splits a template's source around its first Jinja tag. If there is no complete tag, t is a tag that trims
// nothing, and rest is the unterminated tag, if any.
func cutTag(source string) (text string, t tag, rest string, found bool) {
	for i := 0; i+1 < len(source); i++ {
		if source[i] != '{' || !strings.ContainsRune("{%#", rune(source[i+1])) {
			continue
		}
		t.kind, rest = source[i+1], source[i+2:]
		end := tagEnd(rest, t.kind)
		if end < 0 {
			return source[:i], tag{kind: '{'}, source[i:], false
		}
		t.body = rest[:end]
		if strings.HasPrefix(t.body, "-") || strings.HasPrefix(t.body, "+") {
			t.before, t.body = t.body[0], t.body[1:]
		}
		if n := len(t.body) - 1; n >= 0 && (t.body[n] == '-' || t.body[n] == '+') {
			t.after, t.body = t.body[n], t.body[:n]
		}
		return source[:i], t, rest[end+2:], true
	}
	return source, tag{kind: '{'}, "", false
}

// tagEnd returns the index of a Jinja tag's closing delimiter in the text after its opening delimiter, or -1 if
// there is none. It skips string literals.
func tagEnd(inside string, kind byte) int {
	if kind == '#' {
		return strings.Index(inside, "#}")
	}
	var quote byte
	braces := 0 // depth of dict literals, whose "}}" does not end the tag
	end := closer(kind)
	for i := 0; i < len(inside); i++ {
		switch c := inside[i]; {
		case quote != 0 && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '"' || c == '\'':
			quote = c
		case c == '{':
			braces++
		case c == '}' && braces > 0:
			braces--
		case strings.HasPrefix(inside[i:], end):
			return i
		}
	}
	return -1
}
