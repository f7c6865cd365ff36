// Command promises checks that programs written for earlier releases still compile. scripts/promises runs it in the
// module's root directory as
//
//	promises list                print the module's API
//	promises check RELEASE...    check the module against each release's directory
//
// A release's directory holds
//
//	api.txt       the output of promises list at the release
//	exceptions    the lines of api.txt that were broken on purpose, each group after a comment with the reason
//	*/            programs that must still compile
//
// A listing has one feature per line, like the files in Go's api directory. A change is compatible if the module still
// has every feature that the release had.
//
// The packages that the module's doc.go lists under Implementation must not grow: check also fails if one of them
// exports a name that is neither in one of the releases nor in unreleased.txt.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	var err error
	switch args := os.Args[1:]; {
	case len(args) == 1 && args[0] == "list":
		err = printListing()
	case len(args) > 1 && args[0] == "check":
		err = checkReleases(args[1:])
	default:
		fmt.Fprintln(os.Stderr, "usage: promises list | promises check RELEASE...")
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func printListing() error {
	m, err := loadModule(nil)
	if err != nil {
		return err
	}
	_, err = fmt.Println(strings.Join(list(m), "\n"))
	return err
}

// checkReleases checks the module against the releases in dirs, and returns all problems.
func checkReleases(dirs []string) error {
	var imports []string
	programs := map[string]sources{}
	for _, dir := range dirs {
		s, err := readSources(os.DirFS(dir))
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		programs[dir] = s
		imports = append(imports, s.imports()...)
	}
	m, err := loadModule(imports)
	if err != nil {
		return err
	}
	problems := []error{checkExports(m, dirs)}
	for _, dir := range dirs {
		if err := checkRelease(m, os.DirFS(dir), programs[dir]); err != nil {
			problems = append(problems, fmt.Errorf("%s:\n%w", dir, err))
			continue
		}
		fmt.Printf("programs written for %s compile\n", filepath.Base(dir))
	}
	return errors.Join(problems...)
}

// checkRelease checks m against the files of one release.
func checkRelease(m *module, release fs.FS, programs sources) error {
	listing, err := fs.ReadFile(release, "api.txt")
	if err != nil {
		return err
	}
	exceptions, err := fs.ReadFile(release, "exceptions")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(lines(listing)) == 0 {
		return errors.New("api.txt is empty")
	}
	_, err = programs.check(m.path, m.packages)
	return errors.Join(applyExceptions(missing(lines(listing), m), lines(exceptions)), err)
}

// lines returns the lines of text that are not empty.
func lines(text []byte) []string {
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
}
