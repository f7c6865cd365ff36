package weights

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

const (
	// A file below this size is hashed in milliseconds, so its digest is not cached.
	smallFile = 4 << 20
	// A file this recent could change again without a new modification time, so its digest is not cached.
	youngFile = 2 * time.Second
)

// Digest returns a checksum of the model's contents that does not depend on its location. It is the hexadecimal
// SHA-256 of the file or, for several files, of their digests. A set returned by As has the digest of the original
// set.
//
// Each file is hashed only once. Its digest is stored in the user's cache directory, keyed by path, size and
// modification time.
func (s *Set) Digest() (string, error) {
	sums := make([]string, len(s.sources))
	for i, f := range s.sources {
		var err error
		if sums[i], err = f.digest(); err != nil {
			return "", err
		}
	}
	if len(sums) == 1 {
		return sums[0], nil
	}
	return hashOf(strings.Join(sums, "\n")), nil
}

// Verify returns an error if a file in the hub's cache has changed since it was downloaded. In that cache, a file's
// name is its digest.
func (s *Set) Verify() error {
	for _, f := range s.sources {
		path, err := filepath.EvalSymlinks(f.Name())
		if err != nil || !isDigest(filepath.Base(path)) || filepath.Base(filepath.Dir(path)) != "blobs" {
			continue
		}
		sum, err := f.digest()
		if err != nil {
			return err
		}
		if sum != filepath.Base(path) {
			return fmt.Errorf("%s is damaged (its checksum is %.12s): remove it to download it again", path, sum)
		}
	}
	return nil
}

func (f *file) digest() (string, error) {
	path, err := filepath.EvalSymlinks(f.Name())
	if err == nil {
		path, err = filepath.Abs(path)
	}
	// Since it was opened, the file may have been removed or replaced.
	if now, _ := os.Stat(path); err != nil || now == nil || !os.SameFile(now, f.info) {
		return f.hash()
	}
	if f.info.Size() < smallFile || time.Since(f.info.ModTime()).Abs() < youngFile {
		return f.hash()
	}
	note := filepath.Join(defaultCache(), "digests", hashOf(path))
	stamp := fmt.Sprintf("%d %d ", f.info.Size(), f.info.ModTime().UnixNano())
	text, _ := os.ReadFile(note)
	if sum, ok := strings.CutPrefix(string(text), stamp); ok && isDigest(sum) {
		return sum, nil
	}
	sum, err := f.hash()
	if err == nil && os.MkdirAll(filepath.Dir(note), 0o700) == nil {
		_ = atomicfile.WriteBytes(note, atomicfile.Options{}, []byte(stamp+sum)) // on failure, the next start hashes the file again
	}
	return sum, err
}

func (f *file) hash() (string, error) {
	h := sha256.New()
	if _, err := io.CopyBuffer(h, io.NewSectionReader(f, 0, f.info.Size()), make([]byte, piece)); err != nil {
		return "", err
	}
	return fmt.Sprintf("%x", h.Sum(nil)), nil
}

func hashOf(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) }

func isDigest(s string) bool { return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == "" }

// defaultCache returns the directory in which the checksums of weight files, and type-converted copies of them, are
// cached.
func defaultCache() string {
	dir, err := os.UserCacheDir()
	if err != nil { // a service may have no home
		dir = ".cache"
	}
	return filepath.Join(dir, "gorun", "weights")
}
