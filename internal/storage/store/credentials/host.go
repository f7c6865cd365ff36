package credentials

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// linkLocal is the address of the metadata service in all three clouds.
const linkLocal = "http://169.254.169.254"

// A Host gives access to the parts of a machine that credential discovery depends on: its environment variables,
// firmware and network.
type Host struct {
	Lookup    func(name string) (string, bool) // looks up environment variables
	Firmware  string                           // directory of the DMI files; "" for a machine outside any cloud
	Transport http.RoundTripper                // used to reach the services that issue credentials
}

// Variable returns the first nonempty value among the named variables, with surrounding space trimmed.
func (h Host) Variable(names ...string) string {
	for _, name := range names {
		if value, _ := h.Lookup(name); strings.TrimSpace(value) != "" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Flag parses a boolean variable. An unset variable is false.
func (h Host) Flag(name string) (bool, error) {
	switch value := h.Variable(name); strings.ToLower(value) {
	case "true", "yes", "on", "1":
		return true, nil
	case "false", "no", "off", "0", "":
		return false, nil
	default:
		return false, fmt.Errorf("%s=%s: want true or false", name, value)
	}
}

// Endpoint returns the URL in the first of the named variables that is set, without a trailing slash. It returns ""
// if none is set.
func (h Host) Endpoint(names ...string) (string, error) {
	for _, name := range names {
		if value := h.Variable(name); value != "" {
			return endpoint(name, value)
		}
	}
	return "", nil
}

func endpoint(name, value string) (string, error) {
	u, err := url.Parse(value)
	if err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" && !strings.ContainsAny(value, "?#") && u.User == nil {
		return strings.TrimRight(value, "/"), nil
	}
	if !strings.ContainsAny(value, "?@") { // otherwise the value may contain a secret
		name += "=" + value
	}
	return "", fmt.Errorf("%s: want http://HOST:PORT or https://HOST, without a password or a query", name)
}

// firmwareContains reports whether the named DMI file contains the given lowercase text, which identifies a cloud.
// A cloud's fixed metadata address is queried only in that cloud, because elsewhere it hangs or belongs to someone
// else.
func (h Host) firmwareContains(file, by string) bool {
	if h.Firmware == "" {
		return false
	}
	text, _ := os.ReadFile(filepath.Join(h.Firmware, file)) // a machine without the file is not in a cloud
	return strings.Contains(strings.ToLower(string(text)), by)
}

// atHome returns the path of a file in the user's home directory, or "" if it does not exist.
func (h Host) atHome(name string) string {
	home := h.Variable("HOME")
	path := filepath.Join(home, name)
	if _, err := os.Stat(path); home == "" || err != nil {
		return ""
	}
	return path
}

// readSecret returns the contents of a small credentials file, without surrounding space. Platforms rotate such
// files, so callers reread them on each refresh.
func readSecret(path string) (string, error) {
	var text []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close() // opened read-only
		text, err = io.ReadAll(io.LimitReader(f, maxBytes))
	}
	if bad, ok := errors.AsType[*fs.PathError](err); ok {
		if strings.ContainsAny(path, "{\n") || len(path) > 255 {
			return "", denied{errors.New("want the path of a file, not its content")}
		}
		return "", denied{fmt.Errorf("%s: %v", path, bad.Err)} // not wrapped: fs.ErrNotExist would mean a missing object
	}
	if text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff"))); len(text) == 0 {
		return "", fmt.Errorf("%s is empty", path)
	}
	return string(text), nil
}
