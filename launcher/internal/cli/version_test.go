package cli

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestBuildName(t *testing.T) {
	const dev = "v" + nextRelease + "-dev"
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "0123456789abcdef"}
	modified := debug.BuildSetting{Key: "vcs.modified", Value: "true"}
	for _, c := range []struct {
		module   string
		settings []debug.BuildSetting
		want     string
	}{
		{"v0.2.0", nil, "v0.2.0"},
		{"v0.2.0", []debug.BuildSetting{commit}, "v0.2.0"},
		{"v0.3.0-rc.1", nil, "v0.3.0-rc.1"},
		{"v0.2.0+dirty", []debug.BuildSetting{commit, modified}, dev + " 0123456789ab (modified)"},
		{"v0.2.1-0.20261226120000-0123456789ab", nil, dev + " 0123456789ab"},
		{"v0.0.0-20261226120000-0123456789ab+dirty", []debug.BuildSetting{commit, modified}, dev + " 0123456789ab (modified)"},
		{"(devel)", nil, dev},
		{"", nil, dev},
	} {
		if got := buildName(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}); got != c.want {
			t.Errorf("module version %q: got %q, want %q", c.module, got, c.want)
		}
	}
}

func TestNextReleaseIsTheSameEverywhere(t *testing.T) {
	for file, want := range map[string]string{
		"../../../CHANGELOG.md":          "\n## " + nextRelease + " ",
		"../../../python/hatch_build.py": `NEXT_RELEASE = "` + nextRelease + `"`,
	} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("%s doesn't contain %q", file, want)
		}
	}
}
