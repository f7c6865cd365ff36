package kube

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// longestName leaves room in a DNS label of 63 for what controllers append: JobSet's pods are
// called NAME-node-0-INDEX-xxxxx.
const longestName = 40

// The forms that the API server takes.
const (
	labelForm     = `[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?`
	subdomainForm = labelForm + `(\.` + labelForm + `)*`
	valueForm     = `[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?`
	keyForm       = `(` + subdomainForm + `/)?` + valueForm
	serviceForm   = `[a-z]([-a-z0-9]*[a-z0-9])?`
	variableForm  = `[A-Za-z_][A-Za-z0-9_]*`
	quantityForm  = `([0-9]*[1-9][0-9]*(\.[0-9]{1,3})?|0?\.[0-9]{0,2}[1-9]0*)`
	imageForm     = `[A-Za-z0-9\[][-A-Za-z0-9_.:/@\[\]]*`
)

// has says whether all of s has a form. Forms are compiled on use, so that other commands don't
// pay for them at their start.
func has(form, s string) bool { return regexp.MustCompile(`^(` + form + `)$`).MatchString(s) }

// slug makes a name for Kubernetes of any word, with room for a mark.
func slug(word string) string {
	parts := strings.FieldsFunc(strings.ToLower(word), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	name := strings.Join(parts, "-")
	if name == "" || name[0] <= '9' {
		name = "gorun-" + name
	}
	return strings.TrimRight(name[:min(len(name), longestName-len(mark("")))], "-")
}

// mark is an ending for names, which tells apart what they stand for.
func mark(of string) string {
	sum := sha256.Sum256([]byte(of))
	return fmt.Sprintf("-%x", sum[:4])
}

// checkName refuses what can't be the name of a Service, or is too long for its pods.
func checkName(name string) error {
	if name == "" || has(serviceForm, name) && len(name) <= longestName {
		return nil
	}
	return fmt.Errorf("--name %q: want at most %d small letters, digits and -, the first a letter, as in %s", name, longestName, slug(name))
}

// checkReference refuses what can't be the name of an object that exists already.
func checkReference(flag, name string) error {
	if has(subdomainForm, name) && len(name) <= 253 {
		return nil
	}
	return fmt.Errorf("%s %q: want a name as kubectl get shows it: small letters, digits, dots and -", flag, name)
}

// checkTexts refuses what a manifest can't carry.
func checkTexts(texts ...string) error {
	for _, t := range texts {
		if !utf8.ValidString(t) || strings.ContainsRune(t, 0) {
			return fmt.Errorf("%q: Kubernetes takes only text in UTF-8", t)
		}
	}
	return nil
}

// pairs reads labels, which are typed as KEY=VALUE.
func pairs(flag string, typed []string) (Object, error) {
	all := Object{}
	for _, pair := range typed {
		key, value, found := strings.Cut(pair, "=")
		if !found || !has(keyForm, key) || value != "" && !has(valueForm, value) {
			return nil, fmt.Errorf("%s %q: want KEY=VALUE, each of at most 63 letters, digits, dots, _ and -, as in example.com/team=vision", flag, pair)
		}
		all[key] = text(value)
	}
	return all, nil
}
