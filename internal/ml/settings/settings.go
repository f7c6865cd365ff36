// Package settings classifies every key in the JSON files of a pretrained model, so that none is silently ignored.
//
// A key is supported if the struct that the file is decoded into has a field for it. [Rules] list the keys that are
// harmless and the keys that are unsupported. Any other key is unknown.
package settings

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Rules classify the keys of a model's JSON configuration file that no struct field decodes. They match keys by
// name, at any depth.
type Rules struct {
	// Harmless lists the keys that never change a result, separated by white space.
	Harmless string
	// Unsupported maps each key that gorun does not implement to a JSON list of the values that are accepted
	// anyway, because they have no effect. null is always accepted.
	Unsupported map[string]string
}

// With returns the union of two sets of rules.
func (r Rules) With(more Rules) Rules {
	unsupported := make(map[string]string)
	maps.Copy(unsupported, r.Unsupported)
	maps.Copy(unsupported, more.Unsupported)
	return Rules{r.Harmless + " " + more.Harmless, unsupported}
}

// Keys returns all harmless and unsupported keys in r, separated by white space.
func (r Rules) Keys() string {
	return r.Harmless + " " + strings.Join(slices.Sorted(maps.Keys(r.Unsupported)), " ")
}

// Findings lists the keys of a configuration file that gorun neither supports nor knows to be safe to ignore.
type Findings struct {
	Unknown     []string // paths, such as rope_parameters.beta
	Unsupported []string // phrases, such as "num_beams is 4"
}

// Refusal returns an error that names the unsupported settings and a remedy, or nil if there are none.
func (f Findings) Refusal(remedy string) error {
	if len(f.Unsupported) == 0 {
		return nil
	}
	return fmt.Errorf("%s, which is not supported: %s", strings.Join(f.Unsupported, " and "), remedy)
}

// Check classifies the keys of a JSON object that was decoded into the given structs. It descends
// into nested structs, unless they have their own UnmarshalJSON. Reporting malformed JSON is left
// to the decoding.
func Check(text []byte, rules Rules, structs ...any) Findings {
	c := checker{harmless: strings.Fields(rules.Harmless), unsupported: rules.Unsupported}
	fields := make(map[string]reflect.Type)
	for _, s := range structs {
		maps.Copy(fields, fieldsOf(reflect.Indirect(reflect.ValueOf(s)).Type()))
	}
	c.object("", text, fields)
	slices.Sort(c.Unknown)
	c.Unknown = slices.Compact(c.Unknown) // the elements of a list share a path
	return c.Findings
}

type checker struct {
	Findings
	harmless    []string
	unsupported map[string]string
}

func (c *checker) object(prefix string, text []byte, fields map[string]reflect.Type) {
	var object map[string]json.RawMessage
	if json.Unmarshal(text, &object) != nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		neutral, unsupported := c.unsupported[key]
		switch field := fields[strings.ToLower(key)]; {
		case unsupported:
			if value, ok := inList(object[key], neutral); !ok {
				c.Unsupported = append(c.Unsupported, fmt.Sprintf("%s%s is %.60s", prefix, key, value))
			}
		case field != nil:
			c.value(prefix+key+".", object[key], field)
		case !slices.Contains(c.harmless, key):
			c.Unknown = append(c.Unknown, prefix+key)
		}
	}
}

// value checks the keys of all JSON objects nested in one JSON value (text) against the Go type t that it was
// decoded into. prefix is the value's path in the file.
func (c *checker) value(prefix string, text []byte, t reflect.Type) {
	if !hasKeys(t) {
		return
	}
	switch t.Kind() {
	case reflect.Struct:
		c.object(prefix, text, fieldsOf(t))
	case reflect.Pointer:
		c.value(prefix, text, t.Elem())
	default:
		var list []json.RawMessage
		var byName map[string]json.RawMessage
		if json.Unmarshal(text, &list) != nil && json.Unmarshal(text, &byName) == nil {
			list = slices.Collect(maps.Values(byName))
		}
		for _, element := range list {
			c.value(prefix, element, t.Elem())
		}
	}
}

// hasKeys reports whether t is, or contains, a struct that encoding/json fills field by field.
func hasKeys(t reflect.Type) bool {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) {
		return false
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return hasKeys(t.Elem())
	}
	return t.Kind() == reflect.Struct
}

// fieldsOf returns a struct's fields by their JSON keys, in lower case because encoding/json ignores case.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	fields := make(map[string]reflect.Type)
	for f := range t.Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if key == "" {
			key = f.Name
		}
		if f.Anonymous { // its fields count even where Go hides their names
			maps.Copy(fields, fieldsOf(f.Type))
		} else if f.IsExported() {
			fields[strings.ToLower(key)] = f.Type
		}
	}
	return fields
}

// inList reports whether the JSON value in text is null or equals an element of the JSON array in list. It also
// returns the value as single-line JSON, for messages.
func inList(text []byte, list string) (line []byte, ok bool) {
	var value any
	var values []any
	if err := json.Unmarshal([]byte(list), &values); err != nil {
		panic(fmt.Sprintf("settings: the rule %q is not a JSON list", list))
	}
	if json.Unmarshal(text, &value) != nil { // a number beyond float64
		return []byte("out of range"), false
	}
	line, _ = json.Marshal(value) // it was just decoded
	return line, value == nil || slices.ContainsFunc(values, func(v any) bool { return reflect.DeepEqual(v, value) })
}
