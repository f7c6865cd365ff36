package images

import (
	"io"
	"os"
)

// warnings returns where this process writes them. All ranks open the same folder, so only rank 0 does.
func warnings() io.Writer {
	if rank := os.Getenv("RANK"); rank != "" && rank != "0" {
		return io.Discard
	}
	return os.Stderr
}
