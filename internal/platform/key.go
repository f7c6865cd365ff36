package platform

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Bounds on the bytes of a key file.
const (
	leastKey = 16
	mostKey  = 4 << 10
)

// ReadKey derives 32 bytes from the key that all nodes of a job hold in a file. White space around it
// doesn't count. Without a file they are bytes that everybody knows.
//
// The file's mode is not looked at, because platforms choose it, in a container that has one user.
func ReadKey(file string) ([]byte, error) {
	var text []byte
	if file != "" {
		info, err := os.Stat(file)
		if err == nil && (!info.Mode().IsRegular() || info.Size() > mostKey) {
			return nil, fmt.Errorf("the key %s is no file of at most %d bytes: make one by head -c 32 /dev/urandom", file, mostKey)
		}
		if err == nil {
			text, err = os.ReadFile(file)
		}
		if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
			return nil, fmt.Errorf("the key %s: %w: mount the job's secret there on every node, readable by user %d", file, failed.Err, os.Getuid())
		}
		if text = bytes.TrimSpace(text); len(text) < leastKey {
			return nil, fmt.Errorf("the key %s has %d bytes, want %d at least: make one by head -c 32 /dev/urandom", file, len(text), leastKey)
		}
	}
	sum := sha256.Sum256(append([]byte("gorun nodes "), text...))
	return sum[:], nil
}

// Trusted says what follows from having no key.
func (n Nodes) Trusted() string {
	return fmt.Sprintf("no key (GORUN_KEY_FILE): the platform's network is trusted: whoever reaches port %d of node 0, or answers in its place, can read the job's data and run programs on its nodes", n.Port)
}
