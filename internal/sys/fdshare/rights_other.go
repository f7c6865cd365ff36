//go:build !linux

package fdshare

import (
	"errors"
	"net"
	"os"
)

func send(*net.UnixConn, *os.File) error { return errors.ErrUnsupported }

func receive(*net.UnixConn) (*os.File, error) { return nil, errors.ErrUnsupported }
