package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Prebuild compiles o.Program once for use by many jobs, and returns an error if it can't be run. Those jobs should
// use the returned program, which is valid until remove is called.
func Prebuild(o Options, signals <-chan os.Signal) (program string, remove func(), err error) {
	folder, remove, err := workFolder("sweep")
	if err != nil {
		return "", nil, refuse("cannot create a directory for the program: %v%s", err, room(err))
	}
	b, err := (&launch{Options: o}).build(folder, signals)
	if s, stopped := errors.AsType[errSignalled](err); stopped {
		err = &Refusal{Status: 128 + int(s.signal), Text: s.Error()}
	}
	if err != nil {
		remove()
		return "", nil, err
	}
	if b.source {
		return b.path, remove, nil
	}
	return o.Program, remove, nil
}

// IsPython reports whether program is a Python script or interpreter.
func IsPython(program string) bool {
	return filepath.Ext(program) == ".py" || strings.HasPrefix(filepath.Base(program), "python")
}
