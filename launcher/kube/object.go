// Package kube describes training jobs and model servers to Kubernetes: options in, objects out.
// It asks no cluster, and reads no file, clock or environment.
//
// What it refuses is worded for the command line: errors name the flags of gorun kube.
package kube

import (
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Object is a resource of Kubernetes, or a part of one, under the names of its API.
type Object map[string]any

// Write writes objects as YAML documents, with sorted keys as kubectl has them.
func Write(w io.Writer, objects []Object) error {
	out := yaml.NewEncoder(w)
	out.SetIndent(2)
	for _, o := range objects {
		if err := out.Encode(o); err != nil {
			return err
		}
	}
	return out.Close()
}

// with sets a field, unless its value is an empty string, list or map.
func (o Object) with(name string, value any) Object {
	empty := false
	switch v := value.(type) {
	case string:
		empty = v == ""
	case []text:
		empty = len(v) == 0
	case []Object:
		empty = len(v) == 0
	case Object:
		empty = len(v) == 0
	}
	if !empty {
		o[name] = value
	}
	return o
}

// text is what a user has typed. It is always quoted, because versions of YAML disagree about
// which bare words are numbers, times or truth values.
type text string

// MarshalYAML quotes.
func (t text) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: string(t)}, nil
}

// verbatim is text for a container's command, arguments or variables. There the kubelet
// replaces $(NAME) by a variable, and $$ by $.
func verbatim(s string) text { return text(strings.ReplaceAll(s, "$", "$$")) }

func allVerbatim(words []string) []text {
	texts := make([]text, len(words))
	for i, w := range words {
		texts[i] = verbatim(w)
	}
	return texts
}
