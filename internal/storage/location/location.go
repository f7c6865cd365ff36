// Package location distinguishes file paths from object store URLs. A URL that was mistaken for a path would create
// a local directory of that name, where nobody would look for the data.
package location

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// stores lists the URL schemes of the supported object stores.
var stores = []string{"s3", "gs", "az"}

// Path returns the path of a file:///PATH URL. It returns any other text unchanged.
func Path(address string) string {
	rest, ok := strings.CutPrefix(address, "file://")
	if rest = strings.TrimPrefix(rest, "localhost"); !ok || !strings.HasPrefix(rest, "/") {
		return address
	}
	if path, err := url.PathUnescape(rest); err == nil {
		return path
	}
	return rest // the percent sign is not an escape
}

// Shown returns a URL for use in messages, with any query or password removed.
func Shown(address string) string {
	if before, _, found := strings.Cut(address, "?"); found {
		address = before + "?…"
	}
	scheme, rest, _ := strings.Cut(address, "://")
	if at := strings.LastIndex(rest, "@"); at >= 0 {
		if user, _, found := strings.Cut(rest[:at], ":"); found && !strings.Contains(user, "/") {
			return scheme + "://…" + rest[at:]
		}
	}
	return address
}

// CheckFile returns an error if path is a URL rather than a local path.
func CheckFile(path string) error {
	scheme, rest, ok := split(path)
	switch {
	case !ok:
		return nil
	case strings.EqualFold(scheme, "file"):
		return fmt.Errorf("%s: want a plain path: /%s", Shown(path), rest)
	}
	return fmt.Errorf("%s: gorun does not support %s:// here yet: want a local path, such as that of a mounted store", Shown(path), scheme)
}

// CheckStore returns an error unless address is a local path, a file:///PATH URL or an object store URL.
func CheckStore(address string) error {
	scheme, rest, ok := split(Path(address))
	switch small := strings.ToLower(scheme); {
	case !ok || slices.Contains(stores, scheme) && strings.HasPrefix(address, scheme+"://"):
		return nil
	case small == "file":
		return fmt.Errorf("%s: want three slashes, or a plain path: /%s", Shown(address), rest)
	case slices.Contains(stores, small):
		return fmt.Errorf("%s: want two slashes and a lowercase scheme: %s", Shown(address), Shown(small+"://"+rest))
	}
	return fmt.Errorf("%s: gorun does not support %s://: want a directory, such as that of a mounted store, or s3://, gs:// or az://BUCKET/PREFIX",
		Shown(address), scheme)
}

// split returns the scheme of a URL and the text after its slashes. ok is false for a path.
func split(text string) (scheme, rest string, ok bool) {
	scheme, rest, found := strings.Cut(text, ":")
	return scheme, strings.TrimLeft(rest, "/"), found && strings.HasPrefix(rest, "/") && isScheme(scheme)
}

// isScheme reports whether s is a valid URL scheme according to RFC 3986. It excludes single letters, which are
// drive letters on Windows.
func isScheme(s string) bool {
	letter := func(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }
	return len(s) > 1 && letter(rune(s[0])) && !strings.ContainsFunc(s, func(r rune) bool {
		return !letter(r) && !(r >= '0' && r <= '9') && !strings.ContainsRune("+-.", r)
	})
}
