package cuda

import (
	"fmt"
	"strings"
	"unsafe"
)

// driver holds the addresses of the driver library's functions.
type driver struct {
	symbols    [functions]uintptr
	incomplete error // if set, the optional functions must not be called
}

// function identifies a function of the CUDA driver API. It is an index into driver.symbols.
type function int

const (
	initialize function = iota
	driverGetVersion
	getErrorString
	deviceGetCount
	deviceGet
	deviceGetName
	deviceTotalMem
	deviceGetAttribute
	deviceGetPCIBusID
	primaryCtxRetain
	primaryCtxRelease
	ctxSetCurrent
	ctxSynchronize
	moduleLoadDataEx
	moduleUnload
	moduleGetFunction
	memAlloc
	memFree
	memGetInfo
	memHostAlloc
	memFreeHost
	memHostRegister
	memHostUnregister
	ipcGetMemHandle
	ipcOpenMemHandle
	ipcCloseMemHandle
	streamCreate
	streamDestroy
	streamSynchronize
	streamWaitEvent
	streamBeginCapture
	streamEndCapture
	eventCreate
	eventDestroy
	eventRecord
	eventSynchronize
	eventElapsedTime
	graphInstantiate
	graphLaunch
	graphExecDestroy
	graphDestroy
	memcpyHtoDAsync
	memcpyDtoHAsync
	memcpyDtoDAsync
	memsetD32Async
	launchKernel
	deviceGetUUID
	memGetGranularity
	memCreate
	memRelease
	memExport
	memImport
	memAddressReserve
	memAddressFree
	memMap
	memUnmap
	memSetAccess
	functions

	// Training works without this function and those after it, which a library that wraps the driver may lack.
	firstOptional = deviceGetUUID
)

var names = [functions]string{
	initialize:         "cuInit",
	driverGetVersion:   "cuDriverGetVersion",
	getErrorString:     "cuGetErrorString",
	deviceGetCount:     "cuDeviceGetCount",
	deviceGet:          "cuDeviceGet",
	deviceGetName:      "cuDeviceGetName",
	deviceTotalMem:     "cuDeviceTotalMem_v2",
	deviceGetAttribute: "cuDeviceGetAttribute",
	deviceGetPCIBusID:  "cuDeviceGetPCIBusId",
	primaryCtxRetain:   "cuDevicePrimaryCtxRetain",
	primaryCtxRelease:  "cuDevicePrimaryCtxRelease_v2",
	ctxSetCurrent:      "cuCtxSetCurrent",
	ctxSynchronize:     "cuCtxSynchronize",
	moduleLoadDataEx:   "cuModuleLoadDataEx",
	moduleUnload:       "cuModuleUnload",
	moduleGetFunction:  "cuModuleGetFunction",
	memAlloc:           "cuMemAlloc_v2",
	memFree:            "cuMemFree_v2",
	memGetInfo:         "cuMemGetInfo_v2",
	memHostAlloc:       "cuMemHostAlloc",
	memFreeHost:        "cuMemFreeHost",
	memHostRegister:    "cuMemHostRegister_v2",
	memHostUnregister:  "cuMemHostUnregister",
	ipcGetMemHandle:    "cuIpcGetMemHandle",
	ipcOpenMemHandle:   "cuIpcOpenMemHandle_v2",
	ipcCloseMemHandle:  "cuIpcCloseMemHandle",
	streamCreate:       "cuStreamCreate",
	streamDestroy:      "cuStreamDestroy_v2",
	streamSynchronize:  "cuStreamSynchronize",
	streamWaitEvent:    "cuStreamWaitEvent",
	streamBeginCapture: "cuStreamBeginCapture_v2",
	streamEndCapture:   "cuStreamEndCapture",
	eventCreate:        "cuEventCreate",
	eventDestroy:       "cuEventDestroy_v2",
	eventRecord:        "cuEventRecord",
	eventSynchronize:   "cuEventSynchronize",
	eventElapsedTime:   "cuEventElapsedTime",
	graphInstantiate:   "cuGraphInstantiateWithFlags",
	graphLaunch:        "cuGraphLaunch",
	graphExecDestroy:   "cuGraphExecDestroy",
	graphDestroy:       "cuGraphDestroy",
	memcpyHtoDAsync:    "cuMemcpyHtoDAsync_v2",
	memcpyDtoHAsync:    "cuMemcpyDtoHAsync_v2",
	memcpyDtoDAsync:    "cuMemcpyDtoDAsync_v2",
	memsetD32Async:     "cuMemsetD32Async",
	launchKernel:       "cuLaunchKernel",
	deviceGetUUID:      "cuDeviceGetUuid_v2",
	memGetGranularity:  "cuMemGetAllocationGranularity",
	memCreate:          "cuMemCreate",
	memRelease:         "cuMemRelease",
	memExport:          "cuMemExportToShareableHandle",
	memImport:          "cuMemImportFromShareableHandle",
	memAddressReserve:  "cuMemAddressReserve",
	memAddressFree:     "cuMemAddressFree",
	memMap:             "cuMemMap",
	memUnmap:           "cuMemUnmap",
	memSetAccess:       "cuMemSetAccess",
}

// systemLibrary is the name under which the driver is installed.
const systemLibrary = "libcuda.so.1"

// open loads the CUDA driver library, or the system's if library is empty, initializes it, and checks its version.
func open(library string) (*driver, error) {
	if library == "" {
		library = systemLibrary
	}
	d := new(driver)
	if err := load(library, names[:firstOptional], d.symbols[:]); err != nil {
		if !Supported || library == systemLibrary && strings.Contains(err.Error(), systemLibrary+": cannot open shared object file: No such") {
			err = absent{err}
		}
		return nil, fmt.Errorf("%w: NVIDIA's driver can't be used: %w", ErrUnavailable, err)
	}
	d.incomplete = load(library, names[firstOptional:], d.symbols[firstOptional:])
	if err := d.call(initialize, 0); err != nil {
		return nil, fmt.Errorf("%w: %w%s", ErrUnavailable, err, initAdvice(err))
	}
	var version int32
	if err := d.call(driverGetVersion, uintptr(unsafe.Pointer(&version))); err != nil {
		return nil, err
	}
	if version < oldestDriver {
		return nil, fmt.Errorf("%w: the driver supports only CUDA %d.%d; install a driver for 11.8 or newer", ErrUnavailable, version/1000, version%1000/10)
	}
	return d, nil
}

// call calls a driver function. Convert pointers to uintptr directly in the argument list, which keeps their
// targets alive and in place until the call returns.
//
//go:uintptrescapes
func (d *driver) call(f function, arguments ...uintptr) error {
	if code := int32(invoke(d.symbols[f], arguments...)); code != 0 {
		return d.status(f, int(code))
	}
	return nil
}

func (d *driver) status(f function, code int) error {
	s := &Status{Code: code, Text: "unknown error"}
	var text *byte
	if invoke(d.symbols[getErrorString], uintptr(code), uintptr(unsafe.Pointer(&text))) == 0 && text != nil {
		s.Text = goString(text)
	}
	return fmt.Errorf("%s: %w", strings.TrimSuffix(names[f], "_v2"), s)
}

// goString copies a C string.
func goString(p *byte) string {
	n := 0
	for *(*byte)(unsafe.Add(unsafe.Pointer(p), n)) != 0 {
		n++
	}
	return string(unsafe.Slice(p, n))
}
