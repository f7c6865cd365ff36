package openai

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// An object is a JSON object whose fields are consumed one by one, so that leftover fields can be rejected.
type object struct {
	name   string // path within the request; empty for the request itself
	fields map[string]json.RawMessage
	err    error // the first error
}

// read parses a JSON object, whose path within the request is name. Null fields count as absent, and any error is
// recorded in the result.
func read(name string, text []byte) *object {
	o := &object{name: name}
	err := json.Unmarshal(text, &o.fields)
	switch {
	case errors.As(err, new(*json.SyntaxError)):
		o.err = &Error{Message: "the request is not JSON: " + err.Error()}
	case err != nil && name == "":
		o.err = &Error{Message: "want a JSON object"}
	case err != nil:
		o.err = &Error{Param: name, Message: name + ": want an object"}
	}
	maps.DeleteFunc(o.fields, func(_ string, value json.RawMessage) bool { return string(value) == "null" })
	return o
}

// path returns the full name of one of the object's fields within the request, such as messages[0].role.
func (o *object) path(field string) string {
	if o.name == "" {
		return field
	}
	return o.name + "." + field
}

// refuse records an error about a field, unless there is already an error.
func (o *object) refuse(field, format string, args ...any) {
	if o.err == nil {
		o.err = &Error{Param: o.path(field), Message: o.path(field) + ": " + fmt.Sprintf(format, args...)}
	}
}

// take removes a field from the object, decodes it into the pointer given as the second argument, and reports
// whether it was present. want describes valid values, for the error message.
func (o *object) take(field string, to any, want string) bool {
	return o.takeIf(field, to, want, func() bool { return true })
}

// takeIf is like take, but also checks the value with inRange.
func (o *object) takeIf(field string, to any, want string, inRange func() bool) bool {
	value, there := o.fields[field]
	delete(o.fields, field)
	if there && (json.Unmarshal(value, to) != nil || !inRange()) {
		o.refuse(field, "want %s, not %.60s", want, value)
	}
	return there
}

// ignorable maps the names of unsupported request fields to the JSON values with which they have no effect and so
// can be ignored. A nil list allows any value.
type ignorable map[string][]string

// end finishes parsing the object and returns its first error. Any field that was not consumed is an error, unless
// the argument lists the field and its value as ignorable.
func (o *object) end(harmless ignorable) error {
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
