package launcher

import (
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
)

// identifyExperiment sets what ranks record in checkpoints, and compare when they choose a run to resume.
func (o *Options) identifyExperiment() {
	c := &o.Checkpoint
	if c.Dir == "" {
		return
	}
	c.Arguments, c.ArrayTask = o.recordedArguments(), allocation.ArrayIndex(envlist.Lookup(o.Environ))
	if c.Implied && !o.Own { // other jobs don't compare programs, so they need not read a large file at every start
		c.Program = programDigest(o.typed())
	}
}

// programDigest identifies a program by the contents of its file, and of the Python script that it is given. It uses
// the name for anything that is not a file, such as a command in PATH.
func programDigest(program string, args []string) string {
	parts := []string{program}
	if at := slices.IndexFunc(args, func(arg string) bool { return strings.HasSuffix(arg, ".py") }); at >= 0 {
		parts = append(parts, args[at])
	}
	for i, path := range parts {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			parts[i], _ = checksum.File(path) // unreadable files count as equal
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}
