package chat

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"
)

// spreadName is the keyword argument that rewrite substitutes for **mapping in a template's call of dict or
// namespace, because the Jinja library cannot parse **.
const spreadName = "_gorun_spread"

// lexeme matches one token of a Jinja expression: a string, a word or number, **, or any other character that is
// not white space.
var lexeme = regexp.MustCompile(`(?s)"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|\w+|\*\*|\S`)

// testsWithArgument are Jinja's tests whose argument may follow without parentheses.
var testsWithArgument = []string{"sameas", "eq", "equalto", "ne", "gt", "greaterthan", "ge", "lt", "lessthan", "le", "in"}

// rewrite replaces Jinja syntax that the library cannot parse, such as "x is sameas false" and "dict(d, **more)",
// with equivalent syntax that it can. body is the inside of a tag.
func rewrite(body string) string {
	spans := lexeme.FindAllStringIndex(body, -1)
	word := func(i int) string {
		if i < 0 || i >= len(spans) {
			return ""
		}
		return body[spans[i][0]:spans[i][1]]
	}
	var out strings.Builder
	var callees []string // the lexeme before each open bracket
	var closeAt []int    // the bracket depth of each unfinished test argument
	done := 0
	for i, span := range spans {
		w := word(i)
		out.WriteString(body[done:span[0]])
		done = span[1]
		depth := len(callees)
		switch {
		case w == "(" || w == "[" || w == "{":
			callees = append(callees, word(i-1))
		case (w == ")" || w == "]" || w == "}") && depth > 0:
			callees = callees[:depth-1]
		case w == "**" && (word(i-1) == "(" || word(i-1) == ",") && depth > 0 && (callees[depth-1] == "dict" || callees[depth-1] == "namespace"):
			w = spreadName + "="
		case slices.Contains(testsWithArgument, w) && (word(i-1) == "is" || word(i-1) == "not" && word(i-2) == "is") && word(i+1) != "(":
			out.WriteString(w + "(")
			closeAt = append(closeAt, depth)
			continue
		}
		out.WriteString(w)
		if w == "}" {
			out.WriteString(" ") // the library mistakes the "}}" of nested dict literals for the end of a tag
		}
		// An argument is one primary expression, with any attributes, subscripts and calls.
		next := word(i + 1)
		if n := len(closeAt) - 1; n >= 0 && closeAt[n] == len(callees) && w != "." && w != "-" && next != "." && next != "[" && next != "(" {
			out.WriteString(")")
			closeAt = closeAt[:n]
		}
	}
	return out.String() + body[done:]
}

// newDict implements Python's dict and Jinja's namespace, because the library's versions drop positional arguments.
// The library doesn't preserve the order of keyword arguments, so they are added alphabetically.
func newDict(args []jinja.Value, keywords map[string]jinja.Value) (jinja.Value, error) {
	result := jinja.NewDict()
	d := result.AsDict()
	update := func(from jinja.Value) error {
		switch {
		case from.IsDict():
			for _, key := range from.AsDict().Keys {
				d.Set(key, from.AsDict().Data[key])
			}
		case from.IsList():
			for _, pair := range from.AsList().Items {
				if !pair.IsList() || pair.AsList().Len() != 2 || !pair.AsList().Get(0).IsString() {
					return errors.New("dict: want pairs of a string and a value")
				}
				d.Set(pair.AsList().Get(0).AsString(), pair.AsList().Get(1))
			}
		default:
			return errors.New("dict: want a mapping, or a list of pairs")
		}
		return nil
	}
	for _, arg := range args {
		if err := update(arg); err != nil {
			return result, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keywords)) {
		if key != spreadName {
			d.Set(key, keywords[key])
		}
	}
	if spread, ok := keywords[spreadName]; ok {
		return result, update(spread)
	}
	return result, nil
}
