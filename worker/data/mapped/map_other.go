//go:build !unix

package mapped

import "os"

func load(path string) (bytes []byte, unmap func([]byte) error, err error) {
	bytes, err = os.ReadFile(path)
	return bytes, nil, err
}

func forget([]byte) {}
