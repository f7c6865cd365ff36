package launcher

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// Prebuild compiles the program of the options once, for many jobs, and refuses one that can't be run.
// It returns what those jobs name as their program, which stays until remove is called.
func Prebuild(o Options, signals <-chan os.Signal) (program string, remove func(), err error) {
	folder, remove, err := workFolder("sweep")
	if err != nil {
		return "", nil, refuse("folder for the program: %v%s", err, room(err))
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

// IsPython reports whether a program is a script or an interpreter of that language.
func IsPython(program string) bool {
	return filepath.Ext(program) == ".py" || strings.HasPrefix(filepath.Base(program), "python")
}
