package launcher

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/launcher/process"
)

// mayRun returns an error if a program built in folder could not be executed there.
func mayRun(folder string) error {
	if !process.MountedNoexec(folder) {
		return nil
	}
	return refuse("%s is mounted noexec, so a program built there can't run: "+
		"choose another directory, as in TMPDIR=$HOME gorun ...", filepath.Dir(folder))
}

// buildRemedy returns advice for a go build error that is caused by the machine rather than the program. It returns
// "" for other lines.
func buildRemedy(line string) string {
	if strings.Contains(line, "no space left on device") {
		return room(syscall.ENOSPC)
	}
	for _, cache := range []string{"build cache is required", "failed to initialize build cache", "module cache not found", "could not create module cache"} {
		if strings.Contains(line, cache) {
			return ": set HOME to a writable directory, or set GOCACHE and GOMODCACHE"
		}
	}
	return ""
}

// notInPath returns the error for a file in the working directory that was named without "./".
func notInPath(program string) error {
	if interpreter := process.InterpreterOf(program); interpreter != "" {
		return refuse("%s: name its interpreter too: gorun %s %s", program, interpreter, program)
	}
	return refuse("%s: not in PATH; to run the file in this directory, use ./%s", program, program)
}

// notFound returns the error for a program name that matches nothing. For "python", it suggests python3 if that is
// installed, because many systems have only the latter.
func notFound(program string) error {
	if _, err := exec.LookPath("python3"); program == "python" && err == nil {
		return refuse("python: not in PATH, but python3 is: type gorun python3 ...")
	}
	return refuse("%s: no such file, Go package or program in PATH", program)
}
