package store

import "io"

// A hookedBody is a request or response body that reports when it is closed.
type hookedBody struct {
	io.ReadCloser
	closed func() // called by every Close
}

func (b hookedBody) Close() error {
	defer b.closed()
	return b.ReadCloser.Close()
}
