package bundle

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// sums is the file that lists all others with their digests.
const sums = "SHA256SUMS"

// unfinished is how the names of files and folders begin that are being written.
const unfinished = ".new-"

// ErrDamaged is what Verify returns for a bundle that is not what was written.
var ErrDamaged = errors.New("the bundle is not what was written")

// missingError is a folder without a list of digests.
type missingError struct{ dir string }

func (e *missingError) Error() string {
	_, config := os.Stat(filepath.Join(e.dir, "config.json"))
	if _, model := os.Stat(filepath.Join(e.dir, "model.onnx")); config == nil && model != nil {
		return e.dir + " holds no bundle, but a model for transformers: make a bundle of it with export.FromSession, as examples/sentiment does"
	}
	return fmt.Sprintf("%s holds no bundle: %s is missing: make one with a program's --save, or gorun bundle add MODEL.onnx BUNDLE", e.dir, sums)
}

// digests are those of the files below dir, by name.
func digests(dir string) (map[string]string, error) {
	files, err := list(dir)
	if err != nil {
		return nil, err
	}
	found := make(map[string]string, len(files))
	for _, name := range files {
		if found[name], err = FileDigest(filepath.Join(dir, filepath.FromSlash(name))); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// readSums is what the bundle's list says, and the list's own digest.
func readSums(dir string) (listed map[string]string, digest string, err error) {
	file, err := os.ReadFile(filepath.Join(dir, sums))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, "", &missingError{dir}
	}
	if err != nil {
		return nil, "", fmt.Errorf("bundle %s: %w", dir, err)
	}
	own := sha256.Sum256(file)
	listed, err = parseSums(dir, file)
	return listed, hex.EncodeToString(own[:]), err
}

// parseSums is the digests of a list, by name.
func parseSums(dir string, file []byte) (map[string]string, error) {
	listed := make(map[string]string)
	for lines := bufio.NewScanner(bytes.NewReader(file)); lines.Scan(); {
		sum, name, ok := strings.Cut(lines.Text(), "  ")
		if !ok || len(sum) != 2*sha256.Size || !filepath.IsLocal(name) || name != filepath.ToSlash(filepath.Clean(name)) {
			return nil, fmt.Errorf("bundle %s: %s has the line %q: %w", dir, sums, lines.Text(), ErrDamaged)
		}
		listed[name] = sum
	}
	return listed, nil
}

// sumsOf is the text of the list.
func sumsOf(listed map[string]string) []byte {
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		fmt.Fprintf(&out, "%s  %s\n", listed[name], name)
	}
	return out.Bytes()
}

// Verify checks that dir holds what was written and nothing else: each file with its digest.
func Verify(dir string) error {
	_, err := Contents(dir)
	return err
}

// Contents verifies a bundle and returns the digest of every file, by name; the list's own is
// among them, the signature's is not.
func Contents(dir string) (map[string]string, error) {
	return contents(dir, func(_ string, err error) error { return err })
}

// Sound is what Contents returns, of all but the versions that are not what was written, and why those
// aren't. An error is about the whole bundle.
func Sound(dir string) (found map[string]string, damaged map[int]error, err error) {
	damaged = make(map[int]error)
	var first error
	found, err = contents(dir, func(name string, err error) error {
		first = cmp.Or(first, err)
		number := VersionOf(name)
		if number == 0 {
			return first
		}
		if damaged[number] == nil {
			damaged[number] = err
		}
		return nil
	})
	return found, damaged, err
}

// VersionOf is the version that a file of a bundle belongs to, 0 for none.
func VersionOf(name string) int {
	folder, _, inside := strings.Cut(name, "/")
	number, err := strconv.Atoi(folder)
	if !inside || err != nil || number < 1 {
		return 0
	}
	return number
}

// contents has fault judge each file that is not what was written. It goes on unless that returns an
// error.
func contents(dir string, fault func(name string, err error) error) (map[string]string, error) {
	want, own, err := readSums(dir)
	if err != nil {
		return nil, err
	}
	files, err := list(dir)
	if errors.As(err, new(*fs.PathError)) { // which says nothing of what was written
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w: %w", dir, err, ErrDamaged)
	}
	wrong := make(map[string]bool)
	damaged := func(name, how string) error {
		wrong[name] = true
		return fault(name, fmt.Errorf("bundle %s: %s %s: %w", dir, name, how, ErrDamaged))
	}
	// What is there is looked at first, as that takes no time.
	for _, name := range files {
		if want[name] == "" {
			if err := damaged(name, "is not listed in "+sums); err != nil {
				return nil, err
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if _, there := slices.BinarySearch(files, name); !there {
			if err := damaged(name, "is missing"); err != nil {
				return nil, err
			}
		}
	}
	found := map[string]string{sums: own}
	for _, name := range files {
		if wrong[name] {
			continue
		}
		sum, err := FileDigest(filepath.Join(dir, filepath.FromSlash(name)))
		switch {
		case errors.Is(err, fs.ErrNotExist): // gone since
			err = damaged(name, "is missing")
		case err != nil:
			err = fmt.Errorf("bundle %s: %w", dir, err)
		case want[name] != sum:
			err = damaged(name, "has another digest than "+sums+" says")
		default:
			found[name] = sum
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// list is the files of a bundle but the list itself and the signature, in order. Versions that are being
// written don't count. The folder may be a link, as current -> v7, but a link or a special file in
// it is an error: it could lead elsewhere.
func list(dir string) ([]string, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	var files []string
	err = filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(dir, path)
		if err != nil {
			return err
		}
		switch {
		case e.IsDir() && path != dir && strings.HasPrefix(e.Name(), unfinished):
			return filepath.SkipDir
		case e.IsDir(), name == sums, strings.HasPrefix(e.Name(), unfinished):
			return nil
		case !e.Type().IsRegular():
			return fmt.Errorf("%s is no plain file", name)
		}
		if name != SignatureFile {
			files = append(files, filepath.ToSlash(name))
		}
		return nil
	})
	slices.Sort(files)
	return files, err
}

// Digest identifies a bundle's contents.
func Digest(dir string) (string, error) { return FileDigest(filepath.Join(dir, sums)) }

// FileDigest is the SHA-256 of a file, in hexadecimal.
func FileDigest(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// replace writes a file whole or not at all.
func replace(path string, data []byte) error {
	f, err := os.CreateTemp(filepath.Dir(path), unfinished)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Chmod(0o644), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}
