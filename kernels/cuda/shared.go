package cuda

import (
	"encoding/binary"
	"fmt"
	"os"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/fdshare"
)

// SharedMemory is device memory that several processes of a host have mapped. The driver counts the mappings and frees
// the memory with the last one, so it stays valid if the process that allocated it dies.
type SharedMemory struct {
	Pointer Pointer

	device *Device
	bytes  uintptr
	mapped bool
	server *fdshare.Server // hands out the memory's file descriptor; nil after OpenShared
}

// Constants of the driver's virtual memory management API.
const (
	pinnedAllocation = 1 // of CUmemAllocationType
	fileDescriptor   = 1 // of CUmemAllocationHandleType
	deviceLocation   = 1 // of CUmemLocationType
	readAndWrite     = 3 // of CUmemAccess_flags
)

// allocationProp is CUmemAllocationProp.
type allocationProp struct {
	kind, handleTypes, location, device int32
	_                                   [2]uint64
}

// accessDesc is CUmemAccessDesc.
type accessDesc struct{ location, device, flags int32 }

// The Key of a SharedMemory holds an fdshare.Ticket, followed by the size in bytes.
const sizeInKey = len(fdshare.Ticket{})

// AllocShared allocates uninitialized device memory. Until it is closed, other processes can pass the key to
// OpenShared.
func (d *Device) AllocShared(bytes int) (*SharedMemory, Key, error) {
	var key Key
	if d.incomplete != nil {
		return nil, key, d.incomplete
	}
	m := &SharedMemory{device: d}
	if err := m.create(uintptr(max(bytes, 1))); err != nil {
		return nil, key, fmt.Errorf("share %d bytes with other processes: %w", bytes, firstError(err, m.Close()))
	}
	copy(key[:], m.server.Ticket[:])
	binary.LittleEndian.PutUint64(key[sizeInKey:], uint64(m.bytes))
	return m, key, nil
}

func (m *SharedMemory) create(bytes uintptr) (err error) {
	d := m.device
	prop := allocationProp{kind: pinnedAllocation, handleTypes: fileDescriptor, location: deviceLocation, device: int32(d.Ordinal)}
	var unit, handle uintptr
	if err := d.call(memGetGranularity, uintptr(unsafe.Pointer(&unit)), uintptr(unsafe.Pointer(&prop)), 0); err != nil {
		return err
	}
	m.bytes = (bytes + unit - 1) / unit * unit
	if err := d.call(memCreate, uintptr(unsafe.Pointer(&handle)), m.bytes, uintptr(unsafe.Pointer(&prop)), 0); err != nil {
		return err
	}
	defer func() { err = firstError(err, d.call(memRelease, handle)) }()
	var fd int32
	if err := d.call(memExport, uintptr(unsafe.Pointer(&fd)), handle, fileDescriptor, 0); err != nil {
		return err
	}
	if m.server, err = fdshare.Serve(os.NewFile(uintptr(fd), "GPU memory")); err != nil {
		return err
	}
	return m.mapHandle(handle)
}

// OpenShared maps memory from another process's AllocShared. The memory must be on this device or on one with peer
// access to it, and the process must be in the same network namespace.
func (d *Device) OpenShared(key Key) (*SharedMemory, error) {
	if d.incomplete != nil {
		return nil, d.incomplete
	}
	m := &SharedMemory{device: d, bytes: uintptr(binary.LittleEndian.Uint64(key[sizeInKey:]))}
	if err := m.open(fdshare.Ticket(key[:sizeInKey])); err != nil {
		return nil, fmt.Errorf("open memory of another process: %w", firstError(err, m.Close()))
	}
	return m, nil
}

func (m *SharedMemory) open(ticket fdshare.Ticket) error {
	file, err := fdshare.Fetch(ticket)
	if err != nil {
		return err
	}
	defer file.Close()
	var handle uintptr
	if err := m.device.call(memImport, uintptr(unsafe.Pointer(&handle)), file.Fd(), fileDescriptor); err != nil {
		return err
	}
	return firstError(m.mapHandle(handle), m.device.call(memRelease, handle))
}

// mapHandle makes an allocation accessible at m.Pointer. The mapping holds its own reference to the allocation.
func (m *SharedMemory) mapHandle(handle uintptr) error {
	d := m.device
	if err := d.call(memAddressReserve, uintptr(unsafe.Pointer(&m.Pointer)), m.bytes, 0, 0, 0); err != nil {
		return err
	}
	if err := d.call(memMap, uintptr(m.Pointer), m.bytes, 0, handle, 0); err != nil {
		return err
	}
	m.mapped = true
	access := accessDesc{location: deviceLocation, device: int32(d.Ordinal), flags: readAndWrite}
	return d.call(memSetAccess, uintptr(m.Pointer), m.bytes, uintptr(unsafe.Pointer(&access)), 1)
}

// Close waits for enqueued work and unmaps the memory. Other processes may continue to use it.
func (m *SharedMemory) Close() (err error) {
	d := m.device
	if m.mapped {
		err = firstError(d.Synchronize(), d.call(memUnmap, uintptr(m.Pointer), m.bytes))
	}
	if m.Pointer != 0 {
		err = firstError(err, d.call(memAddressFree, uintptr(m.Pointer), m.bytes))
	}
	if m.server != nil {
		err = firstError(err, m.server.Close())
	}
	*m = SharedMemory{}
	return err
}
