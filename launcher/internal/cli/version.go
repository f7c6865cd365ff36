package cli

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/gorun-ml/gorun/internal/sys/checksum"
)

// nextRelease is the version under development. CHANGELOG.md and python/hatch_build.py name it too.
const nextRelease = "0.4.0"

// pseudoVersion matches the end of the version that Go gives to an untagged commit: a time and the commit's hash.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)

// Version returns the line that gorun version prints.
func Version() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return fmt.Sprintf("gorun %s %s %s/%s", buildName(info), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// buildName returns the version name of a gorun binary, given its build information. A tagged release is named by
// its tag. Any other build is named as a development version of the next release, followed by its commit if that is
// known.
func buildName(info *debug.BuildInfo) string {
	name, modified := strings.CutSuffix(info.Main.Version, "+dirty")
	commit := ""
	if m := pseudoVersion.FindStringSubmatch(name); m != nil {
		commit = m[1]
	} else if strings.HasPrefix(name, "v") && !modified {
		return name
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value[:min(12, len(s.Value))]
		case "vcs.modified":
			modified = s.Value == "true"
		}
	}
	name = "v" + nextRelease + "-dev"
	if commit != "" {
		name += " " + commit
	}
	if modified {
		name += " (modified)"
	}
	return name
}

// FullVersion returns the version line followed by a checksum of this binary, because two builds of one commit can
// differ.
func FullVersion() (string, error) {
	path, err := Executable()
	if err != nil {
		return "", err
	}
	sum, err := checksum.Program(path)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s (%s)", Version(), sum[:12]), nil
}

// Executable returns the path of this executable under the name it was invoked by, which may be a link with a
// different name.
func Executable() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	called, err := exec.LookPath(os.Args[0])
	if err != nil || !strings.Contains(called, string(os.PathSeparator)) {
		return self, nil
	}
	a, err := os.Stat(self)
	if err != nil {
		return "", err
	}
	if b, err := os.Stat(called); err == nil && os.SameFile(a, b) {
		return called, nil
	}
	return self, nil
}
