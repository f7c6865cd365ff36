package build

import (
	"testing"
)

func TestProgramsAreBuiltForGPUs(t *testing.T) {
	for _, x := range []struct {
		device, system, arch string
		driver, want         bool
	}{
		{"", "linux", "amd64", false, false},
		{"", "linux", "amd64", true, false},
		{"auto", "linux", "amd64", true, true},
		{"cpu", "linux", "amd64", true, false},
		{"cuda", "linux", "amd64", false, true}, // other hosts may have the driver
		{"cuda:1", "linux", "amd64", false, true},
		{"cuda", "linux", "arm64", true, false},
		{"auto", "darwin", "arm64", true, false},
	} {
		if got := ForGPU(x.device, x.system, x.arch, x.driver); got != x.want {
			t.Errorf("--device %q on %s/%s, with a driver %v: %v, want %v", x.device, x.system, x.arch, x.driver, got, x.want)
		}
	}
}
