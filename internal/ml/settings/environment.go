package settings

import (
	"fmt"
	"os"
)

// Print writes the warning to standard error, unless it is empty. subject names the model or tokenizer that the
// warning is about. In a distributed job, only rank 0 prints.
func (w *Warning) Print(subject string) {
	if line, rank := w.line(subject), os.Getenv("RANK"); line != "" && (rank == "" || rank == "0") {
		fmt.Fprintln(os.Stderr, line)
	}
}
