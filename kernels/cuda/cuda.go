// Package cuda runs training kernels on NVIDIA GPUs. It has one function per kernel, like the CPU packages next to
// it, and operates on device memory. Start with Open and Device.NewStream.
//
// GPU support requires the build tag gpu. The driver library is loaded on first use, so the same binary also starts
// on machines without a GPU. No C compiler, header or CUDA toolkit is needed. The kernels are written in CUDA C and
// embedded as PTX, which the driver compiles for the device.
//
// Work is enqueued on streams. Functions return before the work is done, so a later call reports any failure.
// Values are float32. Long sums that need more precision are accumulated in float64.
package cuda

import (
	"fmt"
	"unsafe"
)

// Info describes a GPU. It is available without opening the device.
type Info struct {
	Ordinal int // the argument to Open; CUDA_VISIBLE_DEVICES selects and orders the devices
	Name    string
	Memory  uint64 // total bytes
	Major   int    // the compute capability
	Minor   int
	PCI     string // 0000:3b:00.0
	Driver  int    // newest CUDA version that the driver supports: 12040 is 12.4
	UUID    string // in hexadecimal, and different for each MIG instance; "" if the driver doesn't report it

	mode int32 // compute mode, which restricts the processes that may use the device
}

// Compute modes, from CUcomputemode.
const prohibited, exclusiveProcess = 2, 3

// Restriction explains why ranks may be unable to use the device, and how to fix that. It returns "" if any number
// of ranks can share the device.
func (i Info) Restriction() string {
	name, ok := map[int32]string{
		prohibited:       "PROHIBITED, which lets no process use it",
		exclusiveProcess: "EXCLUSIVE_PROCESS, which lets one process use it",
	}[i.mode]
	if !ok {
		return ""
	}
	return fmt.Sprintf("GPU %d is in compute mode %s: start no more ranks than there are free GPUs, or run nvidia-smi -c DEFAULT", i.Ordinal, name)
}

// String returns a one-line description of the device.
func (i Info) String() string {
	return fmt.Sprintf("%s, %.0f GiB, compute capability %d.%d, CUDA %d.%d", i.Name, float64(i.Memory)/(1<<30), i.Major, i.Minor, i.Driver/1000, i.Driver%1000/10)
}

// The oldest supported CUDA version (11.8) and major compute capability. The kernels are PTX 7.8 for compute
// capability 8.0.
const (
	oldestDriver     = 11080
	oldestCapability = 8
)

// Devices lists this machine's devices, or returns an error that explains why none is usable. library is the path
// of the driver library, or empty for the system's.
func Devices(library string) ([]Info, error) {
	d, err := open(library)
	if err != nil {
		return nil, err
	}
	var count int32
	if err := d.call(deviceGetCount, uintptr(unsafe.Pointer(&count))); err != nil {
		return nil, err
	}
	if count == 0 {
		return nil, absent{fmt.Errorf("%w: the driver sees no device: check CUDA_VISIBLE_DEVICES", ErrUnavailable)}
	}
	all := make([]Info, count)
	for i := range all {
		if all[i], err = d.info(i); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (d *driver) info(ordinal int) (Info, error) {
	i := Info{Ordinal: ordinal}
	var handle, version, major, minor int32
	var name, pci [64]byte
	const majorCapability, minorCapability, computeMode = 75, 76, 20 // of CUdevice_attribute
	for _, ask := range []func() error{
		func() error { return d.call(driverGetVersion, uintptr(unsafe.Pointer(&version))) },
		func() error { return d.call(deviceGet, uintptr(unsafe.Pointer(&handle)), uintptr(ordinal)) },
		func() error {
			return d.call(deviceGetName, uintptr(unsafe.Pointer(&name[0])), uintptr(len(name)), uintptr(handle))
		},
		func() error {
			return d.call(deviceGetPCIBusID, uintptr(unsafe.Pointer(&pci[0])), uintptr(len(pci)), uintptr(handle))
		},
		func() error {
			return d.call(deviceTotalMem, uintptr(unsafe.Pointer(&i.Memory)), uintptr(handle))
		},
		func() error {
			return d.call(deviceGetAttribute, uintptr(unsafe.Pointer(&major)), majorCapability, uintptr(handle))
		},
		func() error {
			return d.call(deviceGetAttribute, uintptr(unsafe.Pointer(&minor)), minorCapability, uintptr(handle))
		},
		func() error {
			return d.call(deviceGetAttribute, uintptr(unsafe.Pointer(&i.mode)), computeMode, uintptr(handle))
		},
	} {
		if err := ask(); err != nil {
			return i, fmt.Errorf("GPU %d: %w", ordinal, err)
		}
	}
	var uuid [16]byte
	if d.incomplete == nil && d.call(deviceGetUUID, uintptr(unsafe.Pointer(&uuid)), uintptr(handle)) == nil {
		i.UUID = fmt.Sprintf("%x", uuid)
	}
	i.Name, i.PCI = goString(&name[0]), goString(&pci[0])
	i.Major, i.Minor, i.Driver = int(major), int(minor), int(version)
	return i, nil
}
