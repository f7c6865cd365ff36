// Package cuda runs the arithmetic of a training step on NVIDIA GPUs: one function for each
// kernel, as the packages beside it have them for processors, on memory of the device.
//
// The driver's library is opened when a device is first asked for, so that one binary starts
// everywhere; that takes a build with the tag gpu. No C compiler, header or toolkit is needed:
// the kernels, written in CUDA C, are embedded as PTX, which the driver compiles for the
// device at hand.
//
// Work is queued on streams. Functions return before it is done, and a fault in it is the
// error of a later call. Numbers are float32, as everywhere; what must be exact over many of
// them is summed in float64.
package cuda

import (
	"fmt"
	"unsafe"
)

// Info is what is known of a device before it is opened.
type Info struct {
	Ordinal int // what Open takes; CUDA_VISIBLE_DEVICES chooses and orders devices
	Name    string
	Memory  uint64 // bytes in all
	Major   int    // the compute capability
	Minor   int
	PCI     string // 0000:3b:00.0
	Driver  int    // the newest CUDA that the driver knows: 12040 is 12.4

	mode int32 // which processes may use it
}

// Compute modes, of CUcomputemode.
const prohibited, exclusiveProcess = 2, 3

// Restriction says why ranks may be unable to use the device, and the remedy; "" if any number of them can.
func (i Info) Restriction() string {
	name, ok := map[int32]string{prohibited: "PROHIBITED, which lets no process use it", exclusiveProcess: "EXCLUSIVE_PROCESS, which lets one process use it"}[i.mode]
	if !ok {
		return ""
	}
	return fmt.Sprintf("GPU %d is in compute mode %s: start no more ranks than there are free GPUs, or run nvidia-smi -c DEFAULT", i.Ordinal, name)
}

// String is i in a line for people.
func (i Info) String() string {
	return fmt.Sprintf("%s, %.0f GiB, compute capability %d.%d, CUDA %d.%d", i.Name, float64(i.Memory)/(1<<30), i.Major, i.Minor, i.Driver/1000, i.Driver%1000/10)
}

// Oldest versions that can be used: kernels are PTX 7.8 for compute capability 8.0.
const (
	oldestDriver     = 11080
	oldestCapability = 8
)

// Devices lists the devices of this machine. An error says why none can be used. Library is
// the path of the driver's library, or empty for the system's.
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
		return nil, fmt.Errorf("%w: the driver sees no device: look at CUDA_VISIBLE_DEVICES", ErrUnavailable)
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
	i.Name, i.PCI = goString(&name[0]), goString(&pci[0])
	i.Major, i.Minor, i.Driver = int(major), int(minor), int(version)
	return i, nil
}
