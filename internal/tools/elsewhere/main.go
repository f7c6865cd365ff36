// Command elsewhere vets all packages, including their tests, for other platforms:
//
//	go run ./internal/tools/elsewhere linux/arm64 darwin/arm64
//
// It works from source, whereas go vet would first compile everything for each platform.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: elsewhere GOOS/GOARCH...")
		os.Exit(64)
	}
	for _, machine := range os.Args[1:] {
		if err := check(machine); err != nil {
			fmt.Fprintf(os.Stderr, "elsewhere: %s: %v\n", machine, err)
			os.Exit(1)
		}
		fmt.Println("vetted for", machine)
	}
}

func check(machine string) error {
	system, processor, ok := strings.Cut(machine, "/")
	if !ok {
		return errors.New("want GOOS/GOARCH")
	}
	all, err := packages.Load(&packages.Config{
		Mode:  packages.LoadAllSyntax | packages.NeedModule,
		Env:   append(os.Environ(), "GOOS="+system, "GOARCH="+processor, "CGO_ENABLED=0"),
		Tests: true,
	}, "./...")
	if err != nil {
		return err
	}
	if n := packages.PrintErrors(all); n > 0 {
		return fmt.Errorf("%d errors", n)
	}
	found, err := checker.Analyze(vet.Suite, all, nil)
	if err != nil {
		return err
	}
	complaints := 0
	for _, analysis := range found.Roots {
		if analysis.Err != nil {
			return analysis.Err
		}
		complaints += len(analysis.Diagnostics)
	}
	if complaints > 0 {
		return errors.Join(fmt.Errorf("%d findings", complaints), found.PrintText(os.Stderr, -1))
	}
	return nil
}
