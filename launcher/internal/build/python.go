package build

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/words"
)

// python is the interpreter's name in virtual environments and in PATH.
const python = "python3"

// IsPython reports whether program is a Python script or interpreter.
func IsPython(program string) bool {
	return filepath.Ext(program) == ".py" || strings.HasPrefix(filepath.Base(program), "python")
}

// A Command is a program with its arguments.
type Command struct {
	Program string
	Args    []string
	Module  bool // Program is a Python module
}

// Interpret rewrites "train.py ARGS" to "python3 train.py ARGS", or a module to "python3 -m", and returns that
// Python's path. It returns "" for other programs, and for executable scripts that name their own interpreter.
// environ is the user's environment.
func (c *Command) Interpret(environ []string) (string, error) {
	script := c.Program
	if c.Module {
		return c.withPython(environ, "-m", script)
	}
	if filepath.Ext(script) != ".py" {
		return "", nil
	}
	local := script
	if !strings.ContainsRune(script, filepath.Separator) {
		if _, err := exec.LookPath(script); err == nil {
			return "", nil
		}
		local = "./" + script
	}
	if info, err := os.Stat(script); err == nil && !info.Mode().IsRegular() {
		return "", nil
	}
	switch alone, err := runsAlone(local); {
	case errors.Is(err, fs.ErrNotExist):
		return "", words.Refuse("%s: no such file", script)
	case err != nil:
		return "", words.Refuse("%s: %v", script, words.Reason(err))
	case alone:
		c.Program = local
		return "", nil
	}
	return c.withPython(environ, script)
}

// withPython rewrites c to run the Python interpreter, with args followed by c's original arguments. It returns the
// interpreter's path.
func (c *Command) withPython(environ []string, args ...string) (string, error) {
	program := python
	self, _ := os.Executable() // on failure, gorun's own environment is skipped
	path, err := findPython(self, environ)
	if chosen, _ := envlist.Lookup(environ)("PYTHON_EXEC"); chosen != "" { // as in torchrun
		if path, err = exec.LookPath(chosen); err != nil {
			return "", words.Refuse("PYTHON_EXEC=%s: no such program: name a Python, or unset it", chosen)
		}
		program = filepath.Base(path)
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return "", words.Refuse("%s: %v", c.Program, err)
	}
	// The bare name lets a host that lacks this Python use its own.
	*c = Command{Program: program, Args: append(args, c.Args...)}
	return path, nil
}

// runsAlone reports whether a script is executable and starts with #!.
func runsAlone(script string) (bool, error) {
	f, err := os.Open(script)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // read-only
	start, err := io.ReadAll(io.LimitReader(f, 2))
	_, forbidden := exec.LookPath(script)
	return string(start) == "#!" && forbidden == nil, err
}

// findPython returns the path of a Python interpreter. It tries the virtual or conda environment that the gorun
// executable self is installed in, then the active virtual environment, and then PATH.
func findPython(self string, environ []string) (string, error) {
	// Only environments count, because /usr/bin/gorun must not prefer the system's Python to the active one.
	root := filepath.Dir(filepath.Dir(self))
	for _, mark := range []string{"pyvenv.cfg", "conda-meta"} {
		if _, err := os.Stat(filepath.Join(root, mark)); err == nil && self != "" {
			return pythonIn(root)
		}
	}
	for _, variable := range environ {
		if active, ok := strings.CutPrefix(variable, "VIRTUAL_ENV="); ok && active != "" {
			return pythonIn(active)
		}
	}
	path, err := exec.LookPath(python)
	if err != nil {
		return "", errors.New("python3 is not in PATH: install Python, or activate a virtual environment")
	}
	return path, nil
}

func pythonIn(environment string) (string, error) {
	path, err := exec.LookPath(filepath.Join(environment, "bin", python))
	if err != nil {
		return "", errors.New("the environment " + environment + " has no working bin/python3: create it again, or name a Python before the script")
	}
	return filepath.Abs(path)
}
