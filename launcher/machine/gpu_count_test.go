package machine

import (
	"testing"
	"testing/fstest"
)

func TestCountGPUs(t *testing.T) {
	root := fstest.MapFS{"dev/nvidia0": {}, "dev/nvidia1": {}, "dev/nvidia12": {}, "dev/nvidiactl": {}, "dev/nvidia-uvm": {}}
	for visible, want := range map[string]int{"unset": 3, "": 0, "-1": 0, "2,0": 2, "1,-1,0": 1, "GPU-8932f937": 1, "0,1,2,3": 3} {
		if got := CountGPUs(root, func(string) (string, bool) { return visible, visible != "unset" }); got != want {
			t.Errorf("CUDA_VISIBLE_DEVICES %q: %d GPUs, want %d", visible, got, want)
		}
	}
}
