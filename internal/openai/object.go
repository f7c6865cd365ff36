package openai

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// object is a JSON object whose fields are taken one by one, so that those left over can be refused.
type object struct {
	name   string // within the request; empty for the request itself
	fields map[string]json.RawMessage
	err    error // the first
}

// read begins an object. A field that is null counts as absent.
func read(name string, text []byte) *object {
	o := &object{name: name}
	err := json.Unmarshal(text, &o.fields)
	switch {
	case errors.As(err, new(*json.SyntaxError)):
		o.err = &Error{Message: "the request is not JSON: " + err.Error()}
	case err != nil && name == "":
		o.err = &Error{Message: "want an object in JSON"}
	case err != nil:
		o.err = &Error{Param: name, Message: name + ": want an object"}
	}
	maps.DeleteFunc(o.fields, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return o
}

// path is the full name of a field.
func (o *object) path(field string) string {
	if o.name == "" {
		return field
	}
	return o.name + "." + field
}

// refuse notes what is wrong with a field, unless something was wrong before.
func (o *object) refuse(field, format string, args ...any) {
	if o.err == nil {
		o.err = &Error{Param: o.path(field), Message: o.path(field) + ": " + fmt.Sprintf(format, args...)}
	}
}

// take reads a field into to, and tells whether it was there. want says what it must be.
func (o *object) take(field string, to any, want string) bool {
	return o.takeIf(field, to, want, func() bool { return true })
}

// takeIf is take for a value that must also be in range.
func (o *object) takeIf(field string, to any, want string, inRange func() bool) bool {
	value, there := o.fields[field]
	delete(o.fields, field)
	if there && (json.Unmarshal(value, to) != nil || !inRange()) {
		o.refuse(field, "want %s, not %.60s", want, value)
	}
	return there
}

// idle has, for fields that are not supported, the values in JSON that may be ignored; nil if all may.
type idle map[string][]string

// end refuses the fields that are left and would change the answer, and returns the first error.
func (o *object) end(harmless idle) error {
	for _, field := range slices.Sorted(maps.Keys(o.fields)) {
		values, known := harmless[field]
		if known && (values == nil || slices.ContainsFunc(values, func(v string) bool { return same([]byte(v), o.fields[field]) })) {
			continue
		}
		if o.err == nil {
			name := o.path(fmt.Sprintf("%.60s", field))
			o.err = &Error{Param: name, Code: "unsupported_parameter", Message: name + " is not supported: leave it out"}
		}
	}
	return o.err
}

func same(a, b []byte) bool {
	var x, y any
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}
