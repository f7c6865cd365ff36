package words

import (
	"fmt"

	"github.com/gorun-ml/gorun/internal/control"
)

// A Refusal is an error with an exit status. Its text names the problem and the remedy in one line.
type Refusal struct {
	Status int
	Text   string
	Lines  []string // further detail, such as another program's output
}

// Error returns r.Text.
func (r *Refusal) Error() string { return r.Text }

// Refuse returns a Refusal with the exit status for a usage error.
func Refuse(format string, args ...any) *Refusal {
	return &Refusal{Status: control.StatusUsage, Text: fmt.Sprintf(format, args...)}
}
