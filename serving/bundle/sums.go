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

	"github.com/gorun-ml/gorun/internal/sys/atomicfile"
)

// sums is the name of the bundle file that lists the digests of the bundle's other files.
const sums = "SHA256SUMS"

// unfinished is the name prefix of files and directories that are still being written.
const unfinished = ".new-"

// ErrDamaged is returned by Verify if a bundle's contents differ from what was written.
var ErrDamaged = errors.New("the bundle is damaged or was modified")

// missingError reports a directory that has no SHA256SUMS.
type missingError struct{ dir string }

func (e *missingError) Error() string {
	_, config := os.Stat(filepath.Join(e.dir, "config.json"))
	if _, model := os.Stat(filepath.Join(e.dir, "model.onnx")); config == nil && model != nil {
		return e.dir + " holds a transformers model, not a bundle: create a bundle from it with export.FromSession, as examples/sentiment does"
	}
	return fmt.Sprintf("%s holds no bundle: %s is missing: create one with a program's --save flag or with gorun bundle add MODEL.onnx BUNDLE", e.dir, sums)
}

// digests returns the digests of all files under dir, by name.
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

// readSums returns the digests listed in SHA256SUMS and the digest of that file itself.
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

// parseSums parses a SHA256SUMS file into a map from file name to digest.
func parseSums(dir string, file []byte) (map[string]string, error) {
	listed := make(map[string]string)
	for lines := bufio.NewScanner(bytes.NewReader(file)); lines.Scan(); {
		sum, name, ok := strings.Cut(lines.Text(), "  ")
		if !ok || len(sum) != 2*sha256.Size || !filepath.IsLocal(name) || name != filepath.ToSlash(filepath.Clean(name)) {
			return nil, fmt.Errorf("bundle %s: %s has the invalid line %q: %w", dir, sums, lines.Text(), ErrDamaged)
		}
		listed[name] = sum
	}
	return listed, nil
}

// sumsOf formats digests as a SHA256SUMS file.
func sumsOf(listed map[string]string) []byte {
	var out bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		fmt.Fprintf(&out, "%s  %s\n", listed[name], name)
	}
	return out.Bytes()
}

// Verify checks that dir contains exactly the files listed in SHA256SUMS and that their digests match.
func Verify(dir string) error {
	_, err := Contents(dir)
	return err
}

// Contents verifies a bundle and returns the digest of every file, by name. The result includes SHA256SUMS but not
// the signature.
func Contents(dir string) (map[string]string, error) {
	return contents(dir, func(_ string, err error) error { return err })
}

// Sound is like Contents but tolerates damaged versions. It returns the digests of the intact files and an error
// for each damaged version. A non-nil err concerns the bundle as a whole.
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

// VersionOf returns the version that a bundle's file belongs to, or 0 for a bundle-wide file.
func VersionOf(name string) int {
	folder, _, inside := strings.Cut(name, "/")
	number, err := strconv.Atoi(folder)
	if !inside || err != nil || number < 1 {
		return 0
	}
	return number
}

// contents verifies a bundle and returns the digests of its intact files, by name. It calls fault for each damaged
// file, and stops if fault returns an error.
func contents(dir string, fault func(name string, err error) error) (map[string]string, error) {
	want, own, err := readSums(dir)
	if err != nil {
		return nil, err
	}
	files, err := list(dir)
	if errors.As(err, new(*fs.PathError)) { // an I/O error does not imply damage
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
	// Check for unlisted and missing files first, because that is cheap.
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
		case errors.Is(err, fs.ErrNotExist): // deleted since it was listed
			err = damaged(name, "is missing")
		case err != nil:
			err = fmt.Errorf("bundle %s: %w", dir, err)
		case want[name] != sum:
			err = damaged(name, "does not match its checksum in "+sums)
		default:
			found[name] = sum
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// list returns the sorted names of a bundle's files, except SHA256SUMS, the signature, and versions that are still
// being written. dir itself may be a symlink, as in current -> v7. A symlink or special file inside dir is an
// error, because it could point outside the bundle.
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
			return fmt.Errorf("%s is not a regular file", name)
		}
		if name != SignatureFile {
			files = append(files, filepath.ToSlash(name))
		}
		return nil
	})
	slices.Sort(files)
	return files, err
}

// Digest returns the digest of SHA256SUMS, which identifies the bundle's contents.
func Digest(dir string) (string, error) { return FileDigest(filepath.Join(dir, sums)) }

// FileDigest returns the hex-encoded SHA-256 of a file.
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

// replace writes a file atomically.
func replace(path string, data []byte) error {
	return atomicfile.WriteBytes(path, atomicfile.Options{Perm: 0o644, TempPrefix: unfinished}, data)
}
