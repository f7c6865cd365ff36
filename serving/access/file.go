package access

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"sync/atomic"
)

// maxFileBytes is the size limit of a roles file.
const maxFileBytes = 1 << 20

// A File holds the access policy of a roles file (see [Parse]). If the file becomes invalid, the last valid policy
// stays in effect.
type File struct {
	path  string
	roles atomic.Pointer[Roles]
	seen  string // digest of the contents last read, or the read error
}

// NewFile returns a File for path. It has no roles until Refresh is called.
func NewFile(path string) *File {
	f := &File{path: path}
	f.roles.Store(new(Roles))
	return f
}

// Roles returns the current roles. It is safe to call concurrently with Refresh.
func (f *File) Roles() Roles { return *f.roles.Load() }

// Refresh reloads the file and returns the digest of its contents, or an error if it is unreadable or invalid. If
// nothing has changed since the last call, Refresh returns "" and nil.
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
	text, err := io.ReadAll(io.LimitReader(file, maxFileBytes+1))
	if len(text) > maxFileBytes {
		return nil, fmt.Errorf("%s is larger than 1 MiB: list groups instead of their members", f.path)
	}
	return text, err
}
