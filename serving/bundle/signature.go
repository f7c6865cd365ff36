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

	"github.com/gorun-ml/gorun/internal/storage/mirror"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

// SignatureFile is the name of the file that holds the signature over all other files of a bundle. The signature
// covers SHA256SUMS, so it is not listed there.
const SignatureFile = "model.sig"

// maxSignatureBytes limits the size of a signature, which needs about 200 bytes per file.
const maxSignatureBytes = 16 << 20

// Signature returns the contents of the bundle's signature file, or nil if the bundle is unsigned.
func Signature(dir string) ([]byte, error) {
	path := filepath.Join(dir, SignatureFile)
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	case !info.Mode().IsRegular():
		return nil, fmt.Errorf("bundle %s: %s is not a regular file: %w", dir, SignatureFile, ErrDamaged)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxSignatureBytes+1))
	if err == nil && len(text) > maxSignatureBytes {
		err = fmt.Errorf("%s has more than %d bytes: %w", SignatureFile, maxSignatureBytes, ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("bundle %s: %w", dir, err)
	}
	return text, nil
}

// WriteSignature replaces the bundle's signature.
func WriteSignature(dir string, text []byte) error {
	if store.IsAddress(dir) {
		ctx := context.Background() // the store applies its own request timeouts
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

// AddSignature adds the digest of the bundle's signature file, if there is one, to contents, a map of file digests
// such as [Contents] returns.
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

// State returns a fingerprint for detecting changes to a bundle or its signature. It covers SHA256SUMS and the size
// and modification time of each file. SHA256SUMS is the only file that State reads.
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
