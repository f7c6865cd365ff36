package cuda

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"unsafe"
)

// A Device is an open GPU. Its methods, and those of the objects that it creates, must be called from the OS thread
// that opened it or that called Attach. Use runtime.LockOSThread to keep a goroutine on that thread.
type Device struct {
	Info
	// Rounding lets matrix multiplication, convolution and attention round their operands so that they can use
	// tensor cores, which is several times faster. Accumulation keeps full precision.
	Rounding Rounding

	*driver
	blas       *blas
	processors int // number of multiprocessors; at least this many blocks run concurrently
	context    uintptr
	module     uintptr
	owned      map[string]io.Closer
	wrong      []byte // error report, in memory that kernels write and the host reads
}

// Open initializes a device and compiles the kernels for it. That takes a second or two the first time on a
// machine, after which the driver caches them. Other processes, and other libraries in this process, may share the
// device.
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
		return nil, fmt.Errorf("%w: GPU %d is a %s with compute capability %d.%d; 8.0 or higher is required",
			ErrUnavailable, ordinal, info.Name, info.Major, info.Minor)
	}
	d := &Device{Info: info, driver: driver}
	var processors int32
	const multiprocessorCount = 16 // of CUdevice_attribute
	if err := d.call(deviceGetAttribute, uintptr(unsafe.Pointer(&processors)), multiprocessorCount, uintptr(ordinal)); err != nil {
		return nil, fmt.Errorf("GPU %d: %w", ordinal, err)
	}
	d.processors = int(processors)
	if err := d.call(primaryCtxRetain, uintptr(unsafe.Pointer(&d.context)), uintptr(ordinal)); err != nil {
		if why := info.Restriction(); why != "" { // drivers return different errors for this case
			return nil, fmt.Errorf("%w: %s (%v)", ErrUnavailable, why, err)
		}
		return nil, fmt.Errorf("GPU %d: %w", ordinal, err)
	}
	if err := d.prepare(); err != nil {
		return nil, fmt.Errorf("GPU %d: %w", ordinal, firstError(err, d.Close()))
	}
	return d, nil
}

// prepare attaches the calling thread to the device, allocates the buffer in which kernels report errors, and loads
// gorun's kernels.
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

// compile compiles and loads PTX. Its error includes the first line of the compiler's log.
func (d *Device) compile(ptx string) (module uintptr, err error) {
	const errorLog, errorLogBytes = 5, 6 // of CUjit_option
	log := new([1024]byte)
	var pinned runtime.Pinner // values refers to log only through a uintptr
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

// Attach makes the device's CUDA context current on the calling OS thread, so that the thread can use the device.
func (d *Device) Attach() error { return d.call(ctxSetCurrent, d.context) }

// Synchronize waits until all streams of the device have finished their enqueued work.
func (d *Device) Synchronize() error { return d.call(ctxSynchronize) }

// Close releases the device. Release its streams, events, graphs and memory first.
func (d *Device) Close() error {
	var free, unload error
	if d.wrong != nil {
		free = d.FreeHost(d.wrong)
	}
	for _, made := range d.owned {
		unload = firstError(unload, made.Close())
	}
	if d.module != 0 {
		unload = firstError(unload, d.call(moduleUnload, d.module))
	}
	return firstError(free, unload, d.call(primaryCtxRelease, uintptr(d.Ordinal)))
}

// firstError returns the first non-nil error. Later device errors are only consequences of it.
func firstError(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
