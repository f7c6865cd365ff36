//go:build !unix

package weights

func allocate(n int) ([]byte, error) { return alignedBytes(n), nil }

func free([]byte) {}
