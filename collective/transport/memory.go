package transport

import (
	"fmt"
	"os"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// Pages returns zeroed, page-aligned private memory. Transports without shared memory use it to implement Alloc.
func Pages(bytes int) ([]byte, error) {
	if bytes < 0 {
		return nil, fmt.Errorf("cannot allocate %d bytes", bytes)
	}
	page := os.Getpagesize()
	b := make([]byte, bytes+page-1)
	skip := 0
	if off := int(uintptr(unsafe.Pointer(unsafe.SliceData(b))) % uintptr(page)); off != 0 {
		skip = page - off
	}
	b = b[skip : skip+bytes : skip+bytes]
	const hugePage = 2 << 20
	if bytes >= hugePage {
		ram.UseHugePages(b)
	}
	return b, nil
}
