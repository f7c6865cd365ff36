package settings

import (
	"fmt"
	"os"
)

// Print writes the warning to standard error, unless it is empty. In a job only rank 0 prints it.
func (w *Warning) Print(subject string) {
	if line, rank := w.line(subject), os.Getenv("RANK"); line != "" && (rank == "" || rank == "0") {
		fmt.Fprintln(os.Stderr, line)
	}
}
