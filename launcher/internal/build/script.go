package build

import (
	"path/filepath"
	"slices"
	"strings"
)

// interpreters maps the name of each known script interpreter to the option letters with which it runs inline code
// or a module instead of a script file, such as python's -c and -m. On a command line, the name may have a version
// suffix, as in python3.12.
var interpreters = map[string]string{
	"bash": "c", "dash": "c", "fish": "c", "ksh": "c", "sh": "c", "zsh": "c",
	"pypy": "cm", "python": "cm",
	"julia": "eE", "lua": "e", "node": "ep", "perl": "eE", "php": "r", "Rscript": "e", "ruby": "e", "tclsh": "",
}

// withValue lists the Python options that take a separate value argument.
var withValue = []string{"-X", "-W"}

// ScriptIndex returns the index of an interpreter's script, which is its first non-option argument, or -1 if there is
// none.
func ScriptIndex(program string, args []string) int {
	name := unversioned(program)
	code, known := interpreters[name]
	if !known {
		return -1
	}
	for i := 0; i < len(args); i++ {
		switch arg := args[i]; {
		case strings.HasPrefix(name, "py") && slices.Contains(withValue, arg):
			i++
		case strings.HasPrefix(arg, "--"):
		case strings.HasPrefix(arg, "-"):
			if strings.ContainsAny(arg, code) {
				return -1
			}
		default:
			return i
		}
	}
	return -1
}

// IsInterpreter reports whether program is a known interpreter, such as python3 or sh.
func IsInterpreter(program string) bool {
	_, known := interpreters[unversioned(program)]
	return known
}

// unversioned returns a program's base name without a version suffix.
func unversioned(program string) string {
	return strings.TrimRight(filepath.Base(program), "0123456789.")
}
