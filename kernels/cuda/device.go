package cuda

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"unsafe"
)

// Device is an open device. Its methods, and those of what it makes, are called from the
// operating system thread that has opened it or was given to Attach: a goroutine has one for
// itself after runtime.LockOSThread.
type Device struct {
	Info
	// Rounding lets the device round the numbers that products, convolutions and attention
	// multiply, as its tensor cores take them: several times as fast. Sums are as precise as ever.
	Rounding Rounding

	*driver
	blas       *blas
	processors int // how many blocks run at a time, at least
	context    uintptr
	module     uintptr
	owned      map[string]io.Closer
	wrong      []byte // a mistake, in memory that kernels write and the host reads
}

// Open makes a device ready and compiles the kernels for it, which takes a second or two the
// first time on a machine and little later: the driver keeps them. Processes, and libraries in
// this one, may share a device.
func Open(library string, ordinal int) (*Device, error) {
	driver, err := open(library)
	if err != nil {
		return nil, err
	}
	info, err := driver.info(ordinal)
	if err != nil {
		return nil, err
	}
	if info.Major < oldestCapability {
		return nil, fmt.Errorf("%w: GPU %d is a %s with compute capability %d.%d: 8.0 is needed", ErrUnavailable, ordinal, info.Name, info.Major, info.Minor)
	}
	d := &Device{Info: info, driver: driver}
	var processors int32
	const multiprocessorCount = 16 // of CUdevice_attribute
	if err := d.call(deviceGetAttribute, uintptr(unsafe.Pointer(&processors)), multiprocessorCount, uintptr(ordinal)); err != nil {
		return nil, fmt.Errorf("GPU %d: %w", ordinal, err)
	}
	d.processors = int(processors)
	if err := d.call(primaryCtxRetain, uintptr(unsafe.Pointer(&d.context)), uintptr(ordinal)); err != nil {
		if why := info.Restriction(); why != "" { // drivers differ in the error that they give for it
			return nil, fmt.Errorf("%w: %s (%v)", ErrUnavailable, why, err)
		}
		return nil, fmt.Errorf("GPU %d: %w", ordinal, err)
	}
	if err := d.prepare(); err != nil {
		return nil, fmt.Errorf("GPU %d: %w", ordinal, joined(err, d.Close()))
	}
	return d, nil
}

// prepare loads the kernels.
func (d *Device) prepare() error {
	if err := d.Attach(); err != nil {
		return err
	}
	var err error
	if d.wrong, err = d.AllocHost(int(unsafe.Sizeof(report{}))); err != nil {
		return err
	}
	clear(d.wrong)
	d.module, err = d.compile(ptx)
	return err
}

// compile has the driver make code for the device of kernels. Its error has what the driver's
// compiler says first.
func (d *Device) compile(ptx string) (module uintptr, err error) {
	const errorLog, errorLogBytes = 5, 6 // of CUjit_option
	log := new([1024]byte)
	var pinned runtime.Pinner // as the list of values is no pointer to it
	pinned.Pin(log)
	defer pinned.Unpin()
	options := [...]int32{errorLog, errorLogBytes}
	values := [...]uintptr{uintptr(unsafe.Pointer(&log[0])), uintptr(len(log) - 1)}
	err = d.call(moduleLoadDataEx, uintptr(unsafe.Pointer(&module)), uintptr(unsafe.Pointer(unsafe.StringData(ptx+"\x00"))),
		uintptr(len(options)), uintptr(unsafe.Pointer(&options[0])), uintptr(unsafe.Pointer(&values[0])))
	if said, _, _ := strings.Cut(strings.TrimSpace(goString(&log[0])), "\n"); err != nil && said != "" {
		err = fmt.Errorf("%w: %s", err, said)
	}
	return module, err
}

// Attach lets the calling thread use the device.
func (d *Device) Attach() error { return d.call(ctxSetCurrent, d.context) }

// Synchronize waits for all streams.
func (d *Device) Synchronize() error { return d.call(ctxSynchronize) }

// Close gives the device back, after its streams, events, graphs and memory have been.
func (d *Device) Close() error {
	var free, unload error
	if d.wrong != nil {
		free = d.FreeHost(d.wrong)
	}
	for _, made := range d.owned {
		unload = joined(unload, made.Close())
	}
	if d.module != 0 {
		unload = joined(unload, d.call(moduleUnload, d.module))
	}
	return joined(free, unload, d.call(primaryCtxRelease, uintptr(d.Ordinal)))
}

// joined is the first error: those that follow a device's first are its echo.
func joined(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
