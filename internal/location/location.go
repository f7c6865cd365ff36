// Package location tells paths of files from addresses of stores. A path that looks like an
// address would become a folder of that name, which nobody looks for.
package location

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// stores are the schemes of the object stores that gorun knows.
var stores = []string{"s3", "gs", "az"}

// Path is the path that file:///PATH names. It returns any other text as it is.
func Path(address string) string {
	rest, ok := strings.CutPrefix(address, "file://")
	if rest = strings.TrimPrefix(rest, "localhost"); !ok || !strings.HasPrefix(rest, "/") {
		return address
	}
	if path, err := url.PathUnescape(rest); err == nil {
		return path
	}
	return rest // a percent sign that escapes nothing
}

// Shown is an address for a message, without the query or the password that it may have.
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

// CheckFile refuses what is no path of a file or folder.
func CheckFile(path string) error {
	scheme, rest, ok := split(path)
	switch {
	case !ok:
		return nil
	case strings.EqualFold(scheme, "file"):
		return fmt.Errorf("%s: want the path alone: /%s", Shown(path), rest)
	}
	return fmt.Errorf("%s: gorun can't use %s:// yet: want a path of this host's files, such as that of a mounted store", Shown(path), scheme)
}

// CheckStore refuses what is neither a folder, by its path or as file:///PATH, nor in an object store.
func CheckStore(address string) error {
	scheme, rest, ok := split(Path(address))
	switch small := strings.ToLower(scheme); {
	case !ok || slices.Contains(stores, scheme) && strings.HasPrefix(address, scheme+"://"):
		return nil
	case small == "file":
		return fmt.Errorf("%s: want three slashes, or the path alone: /%s", Shown(address), rest)
	case slices.Contains(stores, small):
		return fmt.Errorf("%s: want two slashes and small letters: %s", Shown(address), Shown(small+"://"+rest))
	}
	return fmt.Errorf("%s: gorun can't use %s://: want a folder, such as that of a mounted store, or s3://, gs:// or az://BUCKET/PREFIX", Shown(address), scheme)
}

// split gives the scheme of an address, and what follows its slashes. ok is false for a path.
func split(text string) (scheme, rest string, ok bool) {
	scheme, rest, found := strings.Cut(text, ":")
	return scheme, strings.TrimLeft(rest, "/"), found && strings.HasPrefix(rest, "/") && isScheme(scheme)
}

// isScheme follows RFC 3986, but for single letters, which are drives elsewhere.
func isScheme(s string) bool {
	letter := func(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }
	return len(s) > 1 && letter(rune(s[0])) && !strings.ContainsFunc(s, func(r rune) bool {
		return !letter(r) && !(r >= '0' && r <= '9') && !strings.ContainsRune("+-.", r)
	})
}
