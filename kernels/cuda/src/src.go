// Package src (implementation detail) embeds the CUDA C source of package cuda's kernels.
package src

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
)

// Files holds the kernel sources and their headers.
//
//go:embed *.cu *.h
var Files embed.FS

// Digest returns a checksum of the source files. The PTX in package cuda starts with the digest of the sources that
// it was compiled from.
func Digest() string {
	h := sha256.New()
	names, _ := fs.Glob(Files, "*.*") // sorted, and cannot fail on an embed.FS
	for _, name := range names {
		text, _ := Files.ReadFile(name)
		h.Write(text)
	}
	return hex.EncodeToString(h.Sum(nil))
}
