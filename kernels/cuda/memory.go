package cuda

import (
	"fmt"
	"unsafe"
)

// A Pointer is an address in device memory, which the host cannot dereference. 0 is the null pointer.
type Pointer uint64

// At returns the address of the i-th float32 after p.
func (p Pointer) At(i int) Pointer { return p + Pointer(4*i) }

// Alloc allocates uninitialized device memory, aligned to 256 bytes. It waits for the device, so do not call it
// during a training step.
func (d *Device) Alloc(bytes int) (Pointer, error) {
	var p Pointer
	if err := d.call(memAlloc, uintptr(unsafe.Pointer(&p)), uintptr(max(bytes, 1))); err != nil {
		return 0, fmt.Errorf("%d bytes on GPU %d: %w", bytes, d.Ordinal, err)
	}
	return p, nil
}

// Free releases device memory once no enqueued work needs it. It may block until then.
func (d *Device) Free(p Pointer) error {
	if p == 0 {
		return nil
	}
	return d.call(memFree, uintptr(p))
}

// Room returns the free and the total memory of the device, across all processes.
func (d *Device) Room() (free, total uint64, err error) {
	err = d.call(memGetInfo, uintptr(unsafe.Pointer(&free)), uintptr(unsafe.Pointer(&total)))
	return free, total, err
}

// AllocHost allocates pinned host memory, which the device can access directly. Copies of unpinned memory go
// through a driver buffer and are not asynchronous. Release the memory with FreeHost.
func (d *Device) AllocHost(bytes int) ([]byte, error) {
	var p *byte
	if err := d.call(memHostAlloc, uintptr(unsafe.Pointer(&p)), uintptr(max(bytes, 1)), portable); err != nil {
		return nil, fmt.Errorf("%d bytes of pinned memory: %w", bytes, err)
	}
	return unsafe.Slice(p, max(bytes, 1))[:bytes], nil
}

// portable is the flag that pins memory for all devices. It is 1 for both cuMemHostAlloc and cuMemHostRegister.
const portable = 1

// FreeHost releases memory from AllocHost.
func (d *Device) FreeHost(p []byte) error {
	return d.call(memFreeHost, uintptr(unsafe.Pointer(unsafe.SliceData(p))))
}

// Pin pins existing host memory, such as a mapped file, until Unpin is called. It pins whole pages.
func (d *Device) Pin(p []byte) error {
	if err := d.call(memHostRegister, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), portable); err != nil {
		return fmt.Errorf("pin %d bytes: %w", len(p), err)
	}
	return nil
}

// Unpin undoes Pin.
func (d *Device) Unpin(p []byte) error {
	return d.call(memHostUnregister, uintptr(unsafe.Pointer(unsafe.SliceData(p))))
}
