package kube

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// longestName leaves room in a 63-byte DNS label for the suffixes that controllers append. JobSet's pods are named
// NAME-node-0-INDEX-xxxxx.
const longestName = 40

// Regular expressions for the values that the API server accepts.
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

// matches reports whether all of s matches form. Patterns are compiled on use, so that they don't slow down the
// startup of other commands.
func matches(form, s string) bool { return regexp.MustCompile(`^(` + form + `)$`).MatchString(s) }

// slug converts any string to a valid Kubernetes name, leaving room for a hashSuffix.
func slug(word string) string {
	parts := strings.FieldsFunc(strings.ToLower(word), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	name := strings.Join(parts, "-")
	if name == "" || name[0] <= '9' {
		name = "gorun-" + name
	}
	return strings.TrimRight(name[:min(len(name), longestName-len(hashSuffix("")))], "-")
}

// hashSuffix returns a short hash of the argument, for making names unique.
func hashSuffix(of string) string {
	sum := sha256.Sum256([]byte(of))
	return fmt.Sprintf("-%x", sum[:4])
}

// checkName rejects a name that is invalid for a Service or too long for its pods.
func checkName(name string) error {
	if name == "" || matches(serviceForm, name) && len(name) <= longestName {
		return nil
	}
	return fmt.Errorf("--name %q: want at most %d lowercase letters, digits and -, starting with a letter, as in %s", name, longestName, slug(name))
}

// checkReference validates the name of an existing object.
func checkReference(flag, name string) error {
	if matches(subdomainForm, name) && len(name) <= 253 {
		return nil
	}
	return fmt.Errorf("%s %q: want a name as kubectl get shows it: lowercase letters, digits, dots and -", flag, name)
}

// checkTexts rejects strings that a manifest cannot represent.
func checkTexts(texts ...string) error {
	for _, t := range texts {
		if !utf8.ValidString(t) || strings.ContainsRune(t, 0) {
			return fmt.Errorf("%q: Kubernetes accepts only UTF-8 text", t)
		}
	}
	return nil
}

// pairs parses KEY=VALUE labels.
func pairs(flag string, typed []string) (Object, error) {
	all := Object{}
	for _, pair := range typed {
		key, value, found := strings.Cut(pair, "=")
		if !found || !matches(keyForm, key) || value != "" && !matches(valueForm, value) {
			return nil, fmt.Errorf("%s %q: want KEY=VALUE, each of at most 63 letters, digits, dots, _ and -, as in example.com/team=vision", flag, pair)
		}
		all[key] = text(value)
	}
	return all, nil
}
