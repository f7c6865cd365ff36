package cuda

import (
	"fmt"
	"unsafe"
)

// A report is written by a kernel that finds a label or row index out of range. The host reads it after
// synchronizing, because a device fault carries no details.
type report struct {
	kind  int32 // 0 if there is no error
	value float32
	at    int64
	limit int64
}

// kinds maps the code with which a kernel reports an out-of-range value to the name of that value in error
// messages.
var kinds = [...]string{1: "label", 2: "index"}

// report returns the kernel argument that points to the buffer in which kernels report an out-of-range label or
// index.
func (d *Device) report() argument {
	return at(Pointer(uintptr(unsafe.Pointer(unsafe.SliceData(d.wrong)))))
}

// reported returns and clears the out-of-range label or index error that kernels have reported since the last call,
// if any.
func (d *Device) reported() error {
	r := (*report)(unsafe.Pointer(unsafe.SliceData(d.wrong)))
	if r == nil || r.kind == 0 {
		return nil
	}
	found := *r
	*r = report{}
	return fmt.Errorf("%s %d is %g: want a whole number from 0 to %d", kinds[found.kind], found.at, found.value, found.limit-1)
}
