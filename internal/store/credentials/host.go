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

// linkLocal is where each cloud's machines find their metadata.
const linkLocal = "http://169.254.169.254"

// Host is the machine that a process runs on.
type Host struct {
	Lookup    func(name string) (string, bool) // its environment
	Firmware  string                           // the folder of its DMI files; "" for a machine of no cloud
	Transport http.RoundTripper                // reaches the services that issue credentials
}

// Variable is the value of the first of names that has one, without the space around it.
func (h Host) Variable(names ...string) string {
	for _, name := range names {
		if value, _ := h.Lookup(name); strings.TrimSpace(value) != "" {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Flag reads a variable that is true or false. One that is not set is false.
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

// Endpoint is the URL in the first of names that has one, without a slash at its end; "" if none has.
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
	if !strings.ContainsAny(value, "?@") { // else it may hold a secret
		name += "=" + value
	}
	return "", fmt.Errorf("%s: want http://HOST:PORT or https://HOST, without a password or a query", name)
}

// made says whether a DMI file names a cloud. Fixed metadata addresses are asked only there,
// because elsewhere they hang, or are somebody else's.
func (h Host) made(file, by string) bool {
	if h.Firmware == "" {
		return false
	}
	text, _ := os.ReadFile(filepath.Join(h.Firmware, file)) // a machine without it is of no cloud
	return strings.Contains(strings.ToLower(string(text)), by)
}

// atHome is the path of a file in the user's home folder, or "" if there is no such file.
func (h Host) atHome(name string) string {
	home := h.Variable("HOME")
	path := filepath.Join(home, name)
	if _, err := os.Stat(path); home == "" || err != nil {
		return ""
	}
	return path
}

// readSecret reads a small file. Platforms replace such files, so callers read them for each refresh.
func readSecret(path string) (string, error) {
	var text []byte
	f, err := os.Open(path)
	if err == nil {
		defer f.Close() // only read from
		text, err = io.ReadAll(io.LimitReader(f, mostBytes))
	}
	if bad, ok := errors.AsType[*fs.PathError](err); ok {
		if strings.ContainsAny(path, "{\n") || len(path) > 255 {
			return "", denied{errors.New("want the path of a file, not its content")}
		}
		return "", denied{fmt.Errorf("%s: %v", path, bad.Err)} // not wrapped: fs.ErrNotExist would tell of an object
	}
	if text = bytes.TrimSpace(bytes.TrimPrefix(text, []byte("\ufeff"))); len(text) == 0 {
		return "", fmt.Errorf("%s is empty", path)
	}
	return string(text), nil
}
