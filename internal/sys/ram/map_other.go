//go:build !unix

package ram

func mapMemory(bytes int) ([]byte, error) { return make([]byte, bytes), nil }

// Unmap leaves memory from [Map] to the garbage collector.
func Unmap([]byte) {}
