package words

import (
	"errors"
	"io/fs"
)

// Reason returns the underlying error of an fs.PathError, for callers that name the path themselves. Other errors
// are returned unchanged.
func Reason(err error) error {
	var p *fs.PathError
	if errors.As(err, &p) {
		return p.Err
	}
	return err
}
