package access

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gorun-ml/gorun/internal/text/bom"
)

// Parse parses a YAML list of roles. Errors begin with the line number.
//
//	# roles.yaml
//	- who: [groups=shop, certificate=batch.example.com, token]
//	  may: [predict, observe]
//	  models: [digits, "spam-*"]
//	  rate: 50/s
func Parse(text []byte) (Roles, error) {
	var first, second yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(bom.Decode(text)))
	if err := d.Decode(&first); errors.Is(err, io.EOF) {
		return nil, errors.New("line 1: no roles: write [] to deny everything")
	} else if err != nil {
		return nil, syntax(err)
	}
	if err := d.Decode(&second); err == nil {
		return nil, at(&second, "unexpected second YAML document: want one list")
	} else if !errors.Is(err, io.EOF) {
		return nil, syntax(err)
	}
	list := first.Content[0]
	if list.Kind != yaml.SequenceNode {
		return nil, at(list, `want a list of roles, each beginning with "- who:"`)
	}
	roles := Roles{}
	for _, n := range list.Content {
		r, err := parseRole(n)
		if err != nil {
			return nil, err
		}
		roles = append(roles, r)
	}
	return roles, nil
}

// syntax formats a YAML error. It adds the line number for line 1, which the YAML library omits.
func syntax(err error) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	if !strings.HasPrefix(text, "line ") {
		text = "line 1: " + text
	}
	if strings.Contains(text, "alphabetic or numeric") || strings.Contains(text, "unknown anchor") {
		text += ": put quotes around values that begin with *"
	}
	return errors.New(text)
}

func at(n *yaml.Node, format string, args ...any) error {
	return fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
}

func parseRole(n *yaml.Node) (*role, error) {
	if n.Kind != yaml.MappingNode {
		return nil, at(n, "want a role, with who, may and models")
	}
	r := new(role)
	fields := map[string]func(string) error{"who": r.addMember, "may": r.addAction, "models": r.addModel, "rate": r.setRate}
	var given []string
	for pair := range slices.Chunk(n.Content, 2) {
		key, values := pair[0], pair[1:]
		add := fields[key.Value]
		if add == nil {
			return nil, at(key, "%.40q is not a field of a role: want who, may, models or rate", key.Value)
		}
		if slices.Contains(given, key.Value) {
			return nil, at(key, `%s is given twice: begin each role with "-"`, key.Value)
		}
		given = append(given, key.Value)
		if list := values[0]; list.Kind == yaml.SequenceNode && len(list.Content) > 0 && key.Value != "rate" {
			values = list.Content
		}
		for _, v := range values {
			if v.Kind != yaml.ScalarNode || v.Value == "" {
				return nil, at(v, "%s: want a value", key.Value)
			}
			if err := add(v.Value); err != nil {
				return nil, at(v, "%s: %v", key.Value, err)
			}
		}
	}
	for _, name := range []string{"who", "may", "models"} {
		if !slices.Contains(given, name) {
			return nil, at(n, "the role has no %s: want who, may and models", name)
		}
	}
	return r, nil
}

func (r *role) addMember(text string) error {
	claim, pattern, _ := strings.Cut(text, "=")
	claim, pattern = strings.TrimSpace(claim), strings.TrimSpace(pattern)
	if claim == token && text != token { // errors here never quote the text, which may be a secret
		return errors.New("want token alone: the token itself belongs in the --token-file file")
	}
	if text != token && (claim == "" || pattern == "") {
		return errors.New("want CLAIM=VALUE, certificate=NAME or token")
	}
	r.who = append(r.who, member{claim, pattern})
	return nil
}

func (r *role) addAction(text string) error {
	if !slices.Contains([]Action{Predict, Observe, Explain, Promote}, Action(text)) {
		return fmt.Errorf("%.40q is not an action: want predict, observe, explain or promote; list several as [predict, observe]", text)
	}
	r.may = append(r.may, Action(text))
	return nil
}

func (r *role) addModel(text string) error {
	if strings.Contains(text, ",") {
		return fmt.Errorf("%.40q has a comma: list several models as [digits, spam]", text)
	}
	r.models = append(r.models, text)
	return nil
}

func (r *role) setRate(text string) (err error) {
	r.rate, err = ParseRate(text)
	return err
}
