package platform

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Limits on the size of a key file, in bytes.
const (
	minKeyBytes = 16
	maxKeyBytes = 4 << 10
)

// ReadKey derives a 32-byte key from the key file that all nodes of a job share. Leading and trailing white space
// is ignored. If file is "", the result is a fixed, publicly known key.
//
// The file's permissions are not checked, because the platform sets them and the container has only one user.
func ReadKey(file string) ([]byte, error) {
	var text []byte
	if file != "" {
		info, err := os.Stat(file)
		if err == nil && (!info.Mode().IsRegular() || info.Size() > maxKeyBytes) {
			return nil, fmt.Errorf("the key %s is not a regular file of at most %d bytes: create one with head -c 32 /dev/urandom", file, maxKeyBytes)
		}
		if err == nil {
			text, err = os.ReadFile(file)
		}
		if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
			return nil, fmt.Errorf("the key %s: %w: mount the job's secret there on every node, readable by user %d", file, failed.Err, os.Getuid())
		}
		if text = bytes.TrimSpace(text); len(text) < minKeyBytes {
			return nil, fmt.Errorf("the key %s has %d bytes, want at least %d: create one with head -c 32 /dev/urandom", file, len(text), minKeyBytes)
		}
	}
	sum := sha256.Sum256(append([]byte("gorun nodes "), text...))
	return sum[:], nil
}

// Trusted returns the warning to print when the job has no key file. Such a job trusts anyone on the platform's
// network.
func (n Nodes) Trusted() string {
	return fmt.Sprintf("no key (GORUN_KEY_FILE): the platform's network is trusted: anyone who can reach port %d of node 0, "+
		"or impersonate node 0, can read the job's data and run programs on its nodes", n.Port)
}
