package device

import (
	"errors"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// align is the alignment of each tensor within a shared device buffer (see block), in float32 elements. It equals
// 256 bytes.
const align = 64

// A block is a device buffer paired with a pinned host buffer of the same size, so that all tensors in it can be
// transferred in one copy.
type block struct {
	size   int // in elements
	at     cuda.Pointer
	pinned []byte
}

// add reserves n elements and returns their offset. It must be called before alloc.
func (b *block) add(n int) (offset int) {
	offset = b.size
	b.size += (n + align - 1) / align * align
	return offset
}

func (b *block) alloc(d *cuda.Device) (err error) {
	if b.size == 0 {
		return nil
	}
	if b.at, err = d.Alloc(4 * b.size); err == nil {
		b.pinned, err = d.AllocHost(4 * b.size)
	}
	return err
}

// host returns n elements of the host buffer, starting at offset.
func (b *block) host(offset, n int) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(&b.pinned[4*offset])), n)
}

func (b *block) free(d *cuda.Device) error {
	err := d.Free(b.at)
	if b.pinned != nil {
		err = errors.Join(err, d.FreeHost(b.pinned))
	}
	*b = block{}
	return err
}
