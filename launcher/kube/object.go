// Package kube (implementation detail) generates Kubernetes manifests for training jobs and model servers. It does not
// contact a cluster, and does not read files, the clock or the environment.
//
// Errors are worded for the command line and name the flags of gorun kube.
package kube

import (
	"io"
	"strings"

	"go.yaml.in/yaml/v3"
)

// An Object is a Kubernetes resource or a part of one, keyed by API field names.
type Object map[string]any

// Write writes objects as YAML documents. Keys are sorted, as in kubectl's output.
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

// text is a user-supplied string. It is always quoted, because YAML versions disagree about which unquoted words
// are numbers, timestamps or booleans.
type text string

// MarshalYAML encodes t as a double-quoted string.
func (t text) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: string(t)}, nil
}

// verbatim escapes s for a container's command, arguments or environment, in which the kubelet expands $(NAME) and
// replaces $$ with $.
func verbatim(s string) text { return text(strings.ReplaceAll(s, "$", "$$")) }

func allVerbatim(words []string) []text {
	texts := make([]text, len(words))
	for i, w := range words {
		texts[i] = verbatim(w)
	}
	return texts
}
