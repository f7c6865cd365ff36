package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/storage/store/storetest"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// A tutorial is a page whose files and commands are run as a reader would run them.
type tutorial struct {
	page     string   // relative to the repository's root
	from     string   // the heading at which to start; empty for the whole page
	needs    string   // a page whose files the reader already has
	module   bool     // whether the reader is already in a module that requires gorun
	tools    []string // programs besides bash, go and gorun
	promises []string // regular expressions that the page's text blocks and the real output both match, in order
}

var tutorials = map[string]tutorial{
	"readme": {
		page: "README.md", from: "## A complete program", module: true, tools: []string{"pgrep"},
		promises: []string{`rank \d .*SIGKILL`, `generation 2`, `epoch 3/3 .* loss 0\.125`, `line\.safetensors`},
	},
	"first-model": {
		page: "docs/tutorials/first-model.md",
		promises: []string{
			`\ncores `,
			`test accuracy 98\.4%.*circle\.safetensors`,
			`4 ranks on 1 host`, `test accuracy 98\.4%.*circle\.safetensors`,
			`"size":4,"step":500,"epoch":1,`,
		},
	},
	"survive-a-failure": {
		page: "docs/tutorials/survive-a-failure.md", needs: "docs/tutorials/first-model.md", module: true, tools: []string{"pgrep"},
		promises: []string{
			`epoch 40/40 .* loss 0\.0269`,
			`rank \d .*SIGKILL`, `generation 2`, `epoch 40/40 .* loss 0\.0269`,
			`20000 baseline\.jsonl`, `20000 killed\.jsonl`,
			`\n12000 +24 `,
			`3 ranks on 1 host`, `step-0*12000`, `epoch 40/40 .* loss 0\.0269`,
		},
	},
	"tables-to-serving": {
		page: "docs/tutorials/tables-to-serving.md", tools: []string{"curl"},
		promises: []string{`id,plan,months`, `val_accuracy +0\.94`, `\n9001,yes,`, `\n9002,no,`, `"predictions":\[\{"label":"yes"`},
	},
}

// offlineGo replaces the go commands that need a network. TestMain has already put this checkout's
// gorun on PATH, and the module gets this checkout's library and dependencies. scripts/release runs
// the real commands.
const offlineGo = `
go() {
	case "$*" in
	'install github.com/gorun-ml/gorun/launcher/gorun@latest' | 'mod tidy') ;;
	'get github.com/gorun-ml/gorun@latest')
		local module=$(command go list -m)
		cp "$REPO/go.mod" "$REPO/go.sum" .
		command go mod edit -module "$module" -require github.com/gorun-ml/gorun@v0.0.0 -replace "github.com/gorun-ml/gorun=$REPO"
		;;
	*) command go "$@" ;;
	esac
}
`

// TestTutorials runs the README's program and each tutorial in an empty directory, and checks
// the results that the page shows. The tutorials run one at a time, because each uses all cores, and so that only the
// first one compiles the library.
func TestTutorials(t *testing.T) {
	for name, tut := range tutorials {
		t.Run(name, func(t *testing.T) {
			if testsize.Small() {
				t.Skip("builds and runs several jobs: run make test-all")
			}
			for _, tool := range append(tut.tools, "bash") {
				if _, err := exec.LookPath(tool); err != nil {
					t.Skip(err)
				}
			}
			script := offlineGo
			if tut.module {
				script += "go mod init example.org/tutorial\ngo get github.com/gorun-ml/gorun@latest\n"
			}
			if tut.needs != "" {
				script += readTutorial(t, tut.needs, "").files
			}
			page := readTutorial(t, tut.page, tut.from)
			output := runTutorial(t, script+page.script)
			t.Log(output)
			matchInOrder(t, tut.page, page.shown, tut.promises)
			matchInOrder(t, "the output", output, tut.promises)
		})
	}
}

// A tutorialPage holds the fenced blocks of a page.
type tutorialPage struct {
	script string // shell commands that write the files and run the sh blocks, in the page's order
	files  string // only the commands that write the files
	shown  string // the text blocks, which show output
}

// fencedBlock matches a fenced block, and captures its file name, language and content. A block is
// a file if the paragraph before it ends in "as `NAME`:".
var fencedBlock = regexp.MustCompile("(?s)(?:as `([^`]+)`:\n)?\n```(\\w*)\n(.*?\n)```\n")

func readTutorial(t *testing.T, name, from string) tutorialPage {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	_, text, ok := strings.Cut(string(data), from)
	if !ok {
		t.Fatalf("%s has no heading %q", name, from)
	}
	var page tutorialPage
	for _, m := range fencedBlock.FindAllStringSubmatch(text, -1) {
		file, language, content := m[1], m[2], m[3]
		switch {
		case file != "":
			write := fmt.Sprintf("cat >%s <<'END_OF_FILE'\n%sEND_OF_FILE\n", file, content)
			page.script += write
			page.files += write
		case language == "sh":
			page.script += content
		case language == "text":
			page.shown += content
		default:
			t.Fatalf("%s: this block is not a file, an sh block or a text block:\n%s", name, content)
		}
	}
	return page
}

// runTutorial runs a script in an empty directory, and returns its standard output and standard
// error. Every command must succeed. Port 8080 is replaced by a free port.
func runTutorial(t *testing.T, script string) string {
	t.Helper()
	free, err := ports.Free("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	script = strings.ReplaceAll(script, "8080", strconv.Itoa(free[0]))

	// The deadline leaves time for a cold build cache.
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-e", "-c", script)
	cmd.Dir = t.TempDir()
	cmd.Env = tutorialEnvironment(t)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 10 * time.Second
	output, err := cmd.CombinedOutput()
	if err != nil {
		if cmd.Process != nil {
			syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // commands that are still in the background
		}
		t.Fatalf("%v\n%s", err, output)
	}
	return string(output)
}

// tutorialEnvironment returns the environment of a new user who has no network, but shares the
// Go caches of the user who runs the tests.
func tutorialEnvironment(t *testing.T) []string {
	t.Helper()
	repo, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	env := []string{
		"PATH=" + os.Getenv("PATH"), "HOME=" + home, "XDG_RUNTIME_DIR=" + home, "REPO=" + repo,
		"CGO_ENABLED=0", "GOPROXY=off", "TEST_TELEMETRY_DIR=" + os.DevNull,
	}
	for name, value := range storetest.Nowhere() {
		env = append(env, name+"="+value)
	}
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOFLAGS"} {
		value, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		env = append(env, name+"="+strings.TrimSpace(string(value)))
	}
	return env
}

// matchInOrder checks that each pattern matches text, after the match of the previous pattern.
func matchInOrder(t *testing.T, name, text string, patterns []string) {
	t.Helper()
	for i, pattern := range patterns {
		match := regexp.MustCompile(pattern).FindStringIndex(text)
		if match == nil {
			t.Errorf("%s has no match for %q after %q", name, pattern, patterns[:i])
			return
		}
		text = text[match[1]:]
	}
}
