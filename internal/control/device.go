package control

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Kinds of compute device.
const (
	DeviceAuto = "auto" // a GPU if the program supports GPUs and one is available
	DeviceCPU  = "cpu"
	DeviceCUDA = "cuda" // a GPU; fails if there is none

	// DeviceDefault is the CPU, because the GPU kernels have not run on real GPUs yet.
	DeviceDefault = DeviceCPU
)

// RequireGPUVariable holds the value of --require-gpu.
const RequireGPUVariable = "GORUN_REQUIRE_GPU"

// CPUFallback starts the line with which a rank says that it trains on the CPU although --device asks for a GPU. The
// launcher keeps the rest of the line, which is the reason, for the job's verdict.
const CPUFallback = "warning: CPU fallback: "

// Devices returns the valid values of --device.
func Devices() []string { return []string{DeviceAuto, DeviceCPU, DeviceCUDA, DeviceCUDA + ":N"} }

// A Device describes the compute device requested for a rank, and the rank's position on its host.
type Device struct {
	Kind       string // DeviceAuto, DeviceCPU or DeviceCUDA
	Number     int    // GPU index; -1 for any
	Local      int    // local rank
	NoFallback bool   // --require-gpu: training on the CPU is an error
}

// ParseDevice parses a value of --device. The empty string means DeviceDefault.
func ParseDevice(text string) (Device, error) {
	kind, number, numbered := strings.Cut(cmp.Or(text, DeviceDefault), ":")
	d := Device{Kind: kind, Number: -1}
	var err error
	if numbered {
		d.Number, err = strconv.Atoi(number)
	}
	known := kind == DeviceAuto || kind == DeviceCPU || kind == DeviceCUDA
	if !known || numbered && (kind != DeviceCUDA || err != nil || d.Number < 0) {
		return Device{}, fmt.Errorf("want one of %s", strings.Join(Devices(), ", "))
	}
	return d, nil
}

// RequireGPU returns the value of --device that applies with --require-gpu.
func RequireGPU(device string) (string, error) {
	switch device {
	case "", DeviceAuto:
		return DeviceCUDA, nil
	case DeviceCPU:
		return "", fmt.Errorf("--require-gpu (or %s) and --device cpu (or GORUN_DEVICE): choose one", RequireGPUVariable)
	}
	return device, nil
}

// DeviceFrom reads GORUN_DEVICE, GORUN_REQUIRE_GPU and LOCAL_RANK through lookup.
func DeviceFrom(lookup func(string) (string, bool)) (Device, error) {
	text, _ := lookup(RequireGPUVariable)
	required, err := strconv.ParseBool(cmp.Or(text, "false"))
	if err != nil {
		return Device{}, fmt.Errorf("%s=%s: want true or false", RequireGPUVariable, text)
	}
	text, _ = lookup("GORUN_DEVICE")
	if required {
		if text, err = RequireGPU(text); err != nil {
			return Device{}, err
		}
	}
	d, err := ParseDevice(text)
	if err != nil {
		return d, fmt.Errorf("GORUN_DEVICE=%s: %w", text, err)
	}
	d.NoFallback = required
	text, _ = lookup("LOCAL_RANK")
	if d.Local, err = strconv.Atoi(cmp.Or(text, "0")); err != nil || d.Local < 0 {
		return d, fmt.Errorf("LOCAL_RANK=%s: want a number", text)
	}
	return d, nil
}

// WantsGPU reports whether the rank should use a GPU if it has one.
func (d Device) WantsGPU() bool { return d.Kind == DeviceAuto || d.Kind == DeviceCUDA }

// Preferred returns the index of the GPU that the rank uses on a host with the given number of idle GPUs.
func (d Device) Preferred(gpus int) (int, error) {
	if d.Number >= gpus {
		return 0, fmt.Errorf("there is no GPU %d: this host has %d", d.Number, gpus)
	}
	if d.Number >= 0 {
		return d.Number, nil
	}
	return d.Local % gpus, nil
}
