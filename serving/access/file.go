package access

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

// mostFile is the bytes of a file of roles.
const mostFile = 1 << 20

// File is the roles in a file, as they were when it last had no mistake.
type File struct {
	path  string
	roles atomic.Pointer[Roles]
	seen  string // the digest of what was last read, or why it couldn't be
}

// NewFile has no roles until Refresh has read them.
func NewFile(path string) *File {
	f := &File{path: path}
	f.roles.Store(new(Roles))
	return f
}

// Roles is safe to call while Refresh runs.
func (f *File) Roles() Roles { return *f.roles.Load() }

// Refresh reads the file, and returns the digest of its new roles or its new mistake. It returns neither
// if nothing has changed since the last call.
func (f *File) Refresh() (digest string, err error) {
	text, err := f.read()
	digest = fmt.Sprintf("sha256:%x", sha256.Sum256(text))
	now := digest
	if err != nil {
		now = err.Error()
	}
	if now == f.seen {
		return "", nil
	}
	f.seen = now
	if err != nil {
		return "", err
	}
	roles, err := Parse(text)
	if err != nil {
		return "", fmt.Errorf("%s, %w", f.path, err)
	}
	f.roles.Store(&roles)
	return digest, nil
}

func (f *File) read() ([]byte, error) {
	file, err := os.Open(f.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, mostFile+1))
	if len(text) > mostFile {
		return nil, fmt.Errorf("%s has more than 1 MiB: name groups, not each of their members", f.path)
	}
	return text, err
}
