package assembly

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mmcloughlin/avo/pass"
	"github.com/mmcloughlin/avo/printer"
)

// Files maps the names of generated files to their contents.
type Files map[string][]byte

// Files compiles the emitted functions into name_amd64.s, and their declarations into name_amd64.go.
func (w *Writer) Files(pkg, name string) (Files, error) {
	file, err := w.Result()
	if err != nil {
		return nil, err
	}
	if err := pass.Compile.Execute(file); err != nil {
		return nil, err
	}
	config := printer.Config{Argv: []string{"go", "run", "./asm"}, Name: "asm", Pkg: pkg}
	code, err := printer.NewGoAsm(config).Print(file)
	if err != nil {
		return nil, err
	}
	stubs, err := printer.NewStubs(config).Print(file)
	if err != nil {
		return nil, err
	}
	return Files{name + "_amd64.s": code, name + "_amd64.go": stubs}, nil
}

// Write writes the files to the working directory, or returns err if it is not nil.
func Write(files Files, err error) error {
	for name, text := range files {
		if err == nil {
			err = os.WriteFile(name, text, 0o644)
		}
	}
	return err
}

// Stale returns an error if the files in dir differ from f.
func (f Files) Stale(dir string) error {
	for name, want := range f {
		got, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		if !bytes.Equal(got, want) {
			return fmt.Errorf("%s is out of date: run go generate in its directory", name)
		}
	}
	return nil
}
