package process

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

var (
	pythonName = regexp.MustCompile(`^python[0-9.]*t?$`)
	// pythonOption matches the interpreter's options that have the same effect with -c as with a script.
	pythonOption = regexp.MustCompile(`^-([bBEIOPqRsuv]+|[WX].+)$`)
)

// runningInstead returns a command in which the interpreter of o runs code in place of o's script. The result ok is
// false unless o runs a Python script or module. The command line is:
//
//	python OPTIONS -c CODE ARGS (SCRIPT | -m MODULE) SCRIPT_ARGUMENTS
func runningInstead(o Spec, code string, args ...string) (command Spec, ok bool) {
	line := append([]string{o.Path}, o.Args...)
	if !pythonName.MatchString(filepath.Base(o.Path)) {
		if o.Held != "" { // the file at Path is no longer the job's script
			return o, false
		}
		line = append(shebang(o.Path), line...)
	}
	i := 0
	if filepath.Base(line[0]) == "env" && len(line) > 1 {
		i++
	}
	if !pythonName.MatchString(filepath.Base(line[i])) {
		return o, false
	}
	for i++; i < len(line); i++ {
		if line[i] == "-W" || line[i] == "-X" {
			i++
		} else if !pythonOption.MatchString(line[i]) {
			break
		}
	}
	if i >= len(line) || strings.HasPrefix(line[i], "-") && (line[i] != "-m" || i+1 == len(line)) {
		return o, false
	}
	o.Path, o.Args = line[0], slices.Concat(line[1:i], []string{"-c", code}, args, line[i:])
	return o, true
}

// shebang returns the words of a script's #! line, or nil if it has none.
func shebang(script string) []string {
	f, err := os.Open(script)
	if err != nil {
		return nil
	}
	defer closeAll(f)
	line, _ := bufio.NewReader(io.LimitReader(f, 4096)).ReadString('\n') // an unfinished line will do
	if line, found := strings.CutPrefix(line, "#!"); found {
		return strings.Fields(line)
	}
	return nil
}

const (
	packageMissing = "no package for "

	// findPackage is Python code that prints packageMissing and the interpreter's path if gorun's package is missing.
	// It tests the origin, because Python would also import an unrelated directory named gorun.
	findPackage = `import importlib.util as u, sys; getattr(u.find_spec("gorun"), "origin", None) or print("` + packageMissing + `" + sys.executable)`

	findWithin = 5 * time.Second // a slower interpreter is assumed to have the package
)

// checkPackage returns an error if o asks for gorun's torch.distributed backend and its Python lacks gorun's package.
// The script would then use its own backend without notice. Any other failure is left for the script to report.
func (a *Agent) checkPackage(o Spec) error {
	if !slices.Contains(o.Env, control.BackendVariable+"="+control.BackendGorun) {
		return nil
	}
	a.checking.Do(func() { a.noPackage = a.probePackage(o) })
	return a.noPackage
}

func (a *Agent) probePackage(o Spec) error {
	probe, ok := runningInstead(o, findPackage)
	if !ok {
		return nil
	}
	probe.Stdin, probe.Env = nil, append(slices.Clone(o.Env), control.StandbyVariable+"=")
	p, pipes, err := a.fork(probe)
	if err != nil {
		return nil
	}
	a.running.Go(p.wait)
	defer closeAll(pipes...)
	defer p.signal(syscall.SIGKILL)
	_ = pipes[0].SetReadDeadline(time.Now().Add(findWithin)) // pipes support deadlines
	output, _ := io.ReadAll(pipes[0])
	if _, python, missing := strings.Cut(string(output), packageMissing); missing {
		return fmt.Errorf("--backend gorun needs gorun's Python package, which %s lacks: install the wheel there, or remove the flag", strings.TrimSpace(python))
	}
	return nil
}
