package bundle

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gorun-ml/gorun/internal/mirror"
	"github.com/gorun-ml/gorun/internal/store"
)

// SignatureFile is the file that says who vouches for all the others. It is not listed in the list
// of digests, which it covers.
const SignatureFile = "model.sig"

// mostSignature bounds it: some 200 bytes a file.
const mostSignature = 16 << 20

// Signature is the text of the bundle's signature, nil if nobody has signed it.
func Signature(dir string) ([]byte, error) {
	path := filepath.Join(dir, SignatureFile)
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("bundle %s: %s is no plain file: %w", dir, SignatureFile, ErrDamaged)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, mostSignature+1))
	if err == nil && len(text) > mostSignature {
		err = fmt.Errorf("%s has more than %d bytes: %w", SignatureFile, mostSignature, ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	return text, nil
}

// WriteSignature replaces the bundle's signature.
func WriteSignature(dir string, text []byte) error {
	if store.IsAddress(dir) {
		ctx := context.Background() // the store bounds each request
		return withStored(ctx, dir, func(s *stored) error {
			return storeFailure(dir, s.Put(ctx, SignatureFile, mirror.Body(text)))
		})
	}
	unlock, err := lock(dir)
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	defer unlock()
	if err := replace(filepath.Join(dir, SignatureFile), text); err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	return nil
}

// AddSignature adds the signature's digest to the contents of a bundle, if it has one.
func AddSignature(dir string, contents map[string]string) error {
	sum, err := FileDigest(filepath.Join(dir, SignatureFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("bundle %s: %w", dir, err)
	}
	contents[SignatureFile] = sum
	return nil
}

// State is another one after any change to a bundle or its signature that shows in the list of
// digests, or in a file's size or time. It reads no file but that list.
func State(dir string) (string, error) {
	digest, err := Digest(dir)
	if err != nil {
		return "", err
	}
	files, err := list(dir)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	for _, name := range append(files, SignatureFile) {
		info, err := os.Stat(filepath.Join(dir, filepath.FromSlash(name)))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintln(h, name, info.Size(), info.ModTime().UnixNano())
	}
	return digest + hex.EncodeToString(h.Sum(nil)), nil
}
