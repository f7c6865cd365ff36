package bundle

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// Fetch returns the local directory of the bundle at a path or URL. A bundle in an object store is copied to this
// host's cache, always to the same directory. Only files that differ from the cached copy are downloaded.
func Fetch(ctx context.Context, address string) (dir string, err error) {
	return fetch(ctx, address, true)
}

// Refresh updates the local copy that [Fetch] made of a bundle in an object store. If the bundle is unchanged,
// Refresh does not reread its files.
func Refresh(ctx context.Context, address string) error {
	_, err := fetch(ctx, address, false)
	return err
}

func fetch(ctx context.Context, address string, check bool) (dir string, err error) {
	if address, err = resolve(address); err != nil || !store.IsAddress(address) {
		return address, err
	}
	if err := CheckName(address); err != nil {
		return "", err
	}
	if dir, err = mirror.Here().Folder(address); err == nil {
		dir = filepath.Join(dir, "bundle", Name(address))
		err = os.MkdirAll(dir, 0o700)
	}
	if err != nil {
		return "", storeFailure(address, err)
	}
	unlock, err := lock(dir)
	if err != nil {
		return "", storeFailure(address, err)
	}
	defer unlock()
	return dir, withStored(ctx, address, func(s *stored) error {
		if has, _ := os.ReadFile(filepath.Join(dir, sums)); check || s.list == nil || !bytes.Equal(has, s.list) {
			if err := s.copyTo(ctx, dir); err != nil {
				return err
			}
		}
		return storeFailure(address, s.copySignature(ctx, dir))
	})
}

// resolve normalizes the location of a bundle to a local path or an object store URL.
func resolve(dir string) (string, error) {
	dir, err := mirror.Resolve(dir)
	if err != nil {
		return "", fmt.Errorf("bundle %w", err)
	}
	return dir, nil
}

// copyTo makes the local directory dir contain exactly the files that the stored bundle's SHA256SUMS lists. It does
// not modify the bundle in dir until all downloads have finished.
func (s *stored) copyTo(ctx context.Context, dir string) error {
	if s.list == nil {
		return &missingError{s.Address}
	}
	temp := filepath.Join(dir, unfinished+"fetched")
	defer os.RemoveAll(temp)
	has, err := digests(dir)
	if err == nil {
		err = os.MkdirAll(temp, 0o700)
	}
	if err != nil {
		return storeFailure(s.Address, err)
	}
	lacking := slices.DeleteFunc(slices.Sorted(maps.Keys(s.listed)), func(name string) bool { return has[name] == s.listed[name] })
	for i, name := range lacking {
		if err := s.download(ctx, name, filepath.Join(temp, strconv.Itoa(i))); errors.Is(err, ErrDamaged) {
			return fmt.Errorf("bundle %s: %w", s.Address, err)
		} else if err != nil {
			return storeFailure(s.Address, err)
		}
	}
	for name := range has {
		if s.listed[name] == "" {
			file := filepath.Join(dir, filepath.FromSlash(name))
			err = errors.Join(err, os.Remove(file))
			_ = os.Remove(filepath.Dir(file)) // succeeds once the version's directory is empty
		}
	}
	for i, name := range lacking {
		file := filepath.Join(dir, filepath.FromSlash(name))
		err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755), os.Rename(filepath.Join(temp, strconv.Itoa(i)), file))
	}
	if err == nil {
		err = replace(filepath.Join(dir, sums), s.list)
	}
	return storeFailure(s.Address, err)
}

// download copies the bundle file with the given name to a local file and verifies its checksum. If the object is
// missing or stale, it tries the temporary copy that the bundle's writer uploaded.
func (s *stored) download(ctx context.Context, name, file string) error {
	for _, object := range []string{name, unfinished + s.listed[name]} {
		err := s.Download(ctx, object, file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		if sum, err := FileDigest(file); err != nil || sum == s.listed[name] {
			return err
		}
	}
	return fmt.Errorf("%s is missing or does not match its checksum in %s: %w", name, sums, ErrDamaged)
}

// copySignature copies the bundle's signature to dir, or removes the one in dir if the bundle is unsigned.
func (s *stored) copySignature(ctx context.Context, dir string) error {
	file := filepath.Join(dir, SignatureFile)
	text, err := mirror.Read(ctx, s.Bucket, SignatureFile)
	if errors.Is(err, fs.ErrNotExist) {
		return os.RemoveAll(file)
	}
	if has, _ := os.ReadFile(file); err != nil || bytes.Equal(has, text) {
		return err
	}
	return replace(file, text)
}

// ModelDigest returns the hex-encoded SHA-256 of a version's model.
func ModelDigest(dir string, number int) (sum string, err error) {
	if !store.IsAddress(dir) {
		return FileDigest(filepath.Join(dir, ModelFile(number)))
	}
	err = withStored(context.Background(), dir, func(s *stored) error {
		sum = s.listed[ModelFile(number)]
		return nil
	})
	return sum, err
}

// readFile reads a small file from a bundle in a directory or an object store.
func readFile(dir, name string) (text []byte, err error) {
	if !store.IsAddress(dir) {
		return os.ReadFile(filepath.Join(dir, filepath.FromSlash(name)))
	}
	ctx := context.Background()
	err = withStored(ctx, dir, func(s *stored) (err error) {
		text, err = mirror.Read(ctx, s.Bucket, name)
		return err
	})
	return text, err
}
