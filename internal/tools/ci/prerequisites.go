package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
)

// A prerequisite is something that a step needs besides Go.
type prerequisite struct {
	name     string
	check    string // a shell command that succeeds if the prerequisite is present
	packages string // the Debian packages that provide it, if any do
}

// program is the prerequisite that a program is on PATH.
func program(name, packages string) prerequisite {
	return prerequisite{name: name, check: "command -v " + name, packages: packages}
}

// pythonModule is the prerequisite that the system's Python has a module.
func pythonModule(name, packages string) prerequisite {
	check := fmt.Sprintf(`/usr/bin/python3 -c 'import importlib.util as u; exit(not u.find_spec("%s"))'`, name)
	return prerequisite{name: "the Python module " + name, check: check, packages: packages}
}

// provide installs the prerequisites that are missing. It returns an error if one is still missing afterwards.
func provide(ctx context.Context, out io.Writer, needs []prerequisite) error {
	missing := findMissing(ctx, needs)
	var packages []string
	for _, p := range missing {
		if p.packages == "" {
			return missingError(ctx, p)
		}
		packages = append(packages, p.packages)
	}
	if len(missing) == 0 {
		return nil
	}
	fmt.Fprintln(out, "installing", strings.Join(packages, " "))
	var log tail
	if err := runShell(ctx, &log, installCommand(packages)); err != nil {
		fmt.Fprintln(out, log.String())
	}
	if missing = findMissing(ctx, missing); len(missing) > 0 {
		return missingError(ctx, missing[0])
	}
	return nil
}

func findMissing(ctx context.Context, needs []prerequisite) (missing []prerequisite) {
	for _, p := range needs {
		if runShell(ctx, io.Discard, p.check) != nil {
			missing = append(missing, p)
		}
	}
	return missing
}

func missingError(ctx context.Context, p prerequisite) error {
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case p.packages == "":
		return fmt.Errorf("needs %s", p.name)
	}
	return fmt.Errorf("needs %s: as root, run apt-get install %s", p.name, p.packages)
}

func installCommand(packages []string) string {
	apt := "env DEBIAN_FRONTEND=noninteractive apt-get -q"
	if os.Geteuid() != 0 {
		apt = "sudo -n " + apt
	}
	// The package lists are only downloaded again if they are missing or too old to install from.
	install := apt + " install -y --no-install-recommends " + strings.Join(packages, " ")
	return fmt.Sprintf("%s || { %s update && %s; }", install, apt, install)
}
