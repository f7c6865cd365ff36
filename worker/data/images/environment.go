package images

import (
	"io"
	"os"
)

// warnings returns the writer for warnings. All ranks open the same directory, so only rank 0 prints them.
func warnings() io.Writer {
	if rank := os.Getenv("RANK"); rank != "" && rank != "0" {
		return io.Discard
	}
	return os.Stderr
}
