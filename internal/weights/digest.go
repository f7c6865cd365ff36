package weights

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/disk"
)

const (
	// A file this small is hashed in milliseconds, and its digest is not remembered.
	smallFile = 4 << 20
	// A file this young could change again within the same tick of its file system's clock.
	youngFile = 2 * time.Second
)

// Digest names the model's content, wherever its files are: the SHA-256 of its file in
// hexadecimal, or that of the digests of its files. A set that As returned has its origin's.
//
// A file is hashed once: its digest is remembered in the user's cache folder, by path, size and time of change.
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

// Verify refuses files of the hub's cache that have changed since their download. There a file's name is
// its digest.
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
			return fmt.Errorf("%s is damaged, because its digest is %.12s: remove it, and it is downloaded again", path, sum)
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
		_ = disk.Replace(note, disk.Text(stamp+sum)) // without the note, the next start hashes again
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

// defaultCache is where digests and converted copies are kept.
func defaultCache() string {
	dir, err := os.UserCacheDir()
	if err != nil { // a service may have no home
		dir = ".cache"
	}
	return filepath.Join(dir, "gorun", "weights")
}
