//go:build !linux

package access

import (
	"errors"
	"io/fs"
)

// Allow fails with errors.ErrUnsupported, because only Linux has POSIX access control lists.
func Allow(path string, _ int) error {
	return &fs.PathError{Op: "setfacl", Path: path, Err: errors.ErrUnsupported}
}
