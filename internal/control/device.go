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

// Devices returns the valid values of --device.
func Devices() []string { return []string{DeviceAuto, DeviceCPU, DeviceCUDA, DeviceCUDA + ":N"} }

// A Device describes the compute device requested for a rank, and the rank's position on its host.
type Device struct {
	Kind   string // DeviceAuto, DeviceCPU or DeviceCUDA
	Number int    // GPU index; -1 assigns GPUs to local ranks round-robin
	Local  int    // local rank
	Ranks  int    // number of ranks on the host
}

// ParseDevice parses a value of --device. The empty string means DeviceDefault.
func ParseDevice(text string) (Device, error) {
	kind, number, numbered := strings.Cut(cmp.Or(text, DeviceDefault), ":")
	d := Device{Kind: kind, Number: -1, Ranks: 1}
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

// DeviceFrom reads GORUN_DEVICE, LOCAL_RANK and LOCAL_WORLD_SIZE through lookup.
func DeviceFrom(lookup func(string) (string, bool)) (Device, error) {
	text, _ := lookup("GORUN_DEVICE")
	d, err := ParseDevice(text)
	if err != nil {
		return d, fmt.Errorf("GORUN_DEVICE=%s: %w", text, err)
	}
	for name, n := range map[string]*int{"LOCAL_RANK": &d.Local, "LOCAL_WORLD_SIZE": &d.Ranks} {
		if v, _ := lookup(name); v != "" {
			if *n, err = strconv.Atoi(v); err != nil || *n < 0 {
				return d, fmt.Errorf("%s=%s: want a number", name, v)
			}
		}
	}
	return d, nil
}

// Choose returns the index of the GPU that the rank should use on a host with the given number of GPUs, and the
// number of local ranks that share that GPU.
func (d Device) Choose(gpus int) (number, sharing int, err error) {
	if d.Number >= gpus {
		return 0, 0, fmt.Errorf("there is no GPU %d: this host has %d", d.Number, gpus)
	}
	if d.Number >= 0 {
		return d.Number, max(d.Ranks, 1), nil
	}
	number = d.Local % gpus
	return number, max((d.Ranks-number+gpus-1)/gpus, 1), nil
}
