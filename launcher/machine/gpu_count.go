package machine

import (
	"io/fs"
	"strings"
)

// CountGPUs returns the number of NVIDIA GPUs that are visible to a process on this host. It counts device files
// and applies CUDA_VISIBLE_DEVICES, because not every build of gorun can load the driver.
func CountGPUs(root fs.FS, lookup func(string) (string, bool)) int {
	files, _ := fs.Glob(root, "dev/nvidia[0-9]*") // the pattern is valid
	visible, limited := lookup("CUDA_VISIBLE_DEVICES")
	if !limited || len(files) == 0 {
		return len(files)
	}
	n := 0
	for id := range strings.SplitSeq(visible, ",") {
		if id = strings.TrimSpace(id); id == "" || id[0] == '-' { // CUDA ignores the rest after an invalid entry
			break
		}
		n++
	}
	return min(n, len(files))
}
