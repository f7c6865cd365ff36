package jobfiles

import (
	"bytes"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/checksum"
	"github.com/gorun-ml/gorun/launcher/internal/broker/brokertest"
	"github.com/gorun-ml/gorun/launcher/internal/build"
)

// remoteHost returns a job's agent server and a remote host's Stager, connected by the real control plane.
func remoteHost(t *testing.T) (*control.Agents, *Stager) {
	t.Helper()
	secret := [control.SecretBytes]byte{1, 2, 3}
	b, hub := brokertest.Start(t, secret)
	agents, err := hub.ServeAgents(func(control.AgentNews) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	far, err := control.Dial(t.Context(), control.Env{Job: "j1", Broker: b.Addr(), Member: "agent far"}, secret)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	return agents, NewStager(t.TempDir(), "", func(digest string, w io.Writer) error { return far.Fetch(t.Context(), digest, w) })
}

// offer calls Offer, and fails the test on an error.
func offer(t *testing.T, agents *control.Agents, in Inputs) (task string) {
	t.Helper()
	task, err := Offer(agents, in)
	if err != nil {
		t.Fatal(err)
	}
	return task
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// A remote host uses its own file if an identical one exists at the same path, and fetches the file otherwise. One
// directory stands in for both hosts, and is modified between the launcher's read and the agent's.
func TestSamePath(t *testing.T) {
	for _, c := range []struct {
		name  string
		there string // the remote host's contents of the file; "" if it is missing
		same  bool
	}{
		{"same", "#!/bin/sh\necho hi\n", true},
		{"differs", "#!/bin/sh\necho ho\n", false},
		{"missing", "", false},
	} {
		for _, what := range []string{"program", "script", "relative script"} {
			t.Run(c.name+" "+what, func(t *testing.T) {
				agents, s := remoteHost(t)
				dir := t.TempDir()
				t.Chdir(dir)
				const text = "#!/bin/sh\necho hi\n"
				path := filepath.Join(dir, "bin", "run.sh")
				write(t, path, text)
				in := Inputs{Program: path, Binary: build.Binary{Path: path}, Dir: dir}
				switch what {
				case "script":
					in.Program, in.Args = "sh", []string{"-e", path, "x"}
				case "relative script":
					in.Program, in.Args = "sh", []string{"-e", "bin/run.sh", "x"}
				}
				task := offer(t, agents, in)
				if c.there == "" {
					if err := os.Remove(path); err != nil {
						t.Fatal(err)
					}
				} else {
					write(t, path, c.there)
				}
				o, err := s.Stage(task)
				if err != nil {
					t.Fatal(err)
				}
				want, got := path, o.Path
				if what != "program" {
					want, got = in.Args[1], o.Args[1]
					if o.Args[0] != "-e" || o.Args[2] != "x" {
						t.Errorf("arguments are %q", o.Args)
					}
				}
				if (got == want) != c.same {
					t.Errorf("runs %s, where the launcher has %s", got, want)
				}
				if !filepath.IsAbs(got) {
					got = filepath.Join(o.Dir, got)
				}
				if is, err := os.ReadFile(got); err != nil || string(is) != text || filepath.Base(got) != "run.sh" {
					t.Errorf("runs %s with %q (%v), want %q", got, is, err, text)
				}
				// If the user edits the file later, a restarted rank still runs from the same path as the other
				// ranks.
				if c.same {
					write(t, path, "#!/bin/sh\necho later\n")
					if again, err := s.Stage(task); err != nil || again.Path != o.Path || !slices.Equal(again.Args, o.Args) {
						t.Errorf("started again from %s %q (%v), want %s %q", again.Path, again.Args, err, o.Path, o.Args)
					}
				}
			})
		}
	}
}

// In a job's own working directory, a script is placed next to the files that were sent with it.
func TestAScriptIsBesideItsFiles(t *testing.T) {
	agents, s := remoteHost(t)
	t.Chdir(t.TempDir())
	write(t, "src/main.py", "import lib")
	write(t, "src/lib.py", "")
	interpreters := t.TempDir()
	if err := os.WriteFile(filepath.Join(interpreters, "python3"), nil, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", interpreters)
	in := Inputs{Program: "python3", Args: []string{"src/main.py"}, Files: []string{"src/lib.py"}}
	task := offer(t, agents, in)
	for range 2 { // once per rank
		o, err := s.Stage(task)
		if err != nil || !slices.Equal(o.Args, in.Args) {
			t.Fatalf("arguments are %q (%v), want %q", o.Args, err, in.Args)
		}
		for _, name := range []string{"src/main.py", "src/lib.py"} {
			if _, err := os.Stat(filepath.Join(o.Dir, name)); err != nil {
				t.Error(err)
			}
		}
	}
}

// A bare program name resolves to the launcher's PATH match if the remote host has an identical file there.
func TestProgramsInPath(t *testing.T) {
	path := filepath.Join(t.TempDir(), "python")
	write(t, path, "#!/bin/sh\n")
	agents, s := remoteHost(t)
	in := Inputs{Program: "python", Binary: build.Binary{Path: path}}
	task := offer(t, agents, in)
	if o, err := s.Stage(task); err != nil || o.Path != path {
		t.Errorf("runs %s (%v), want %s", o.Path, err, path)
	}
	write(t, path, "#!/bin/zsh\n")
	s = NewStager(s.folder, "", s.fetch) // a second remote host
	there := t.TempDir()
	t.Setenv("PATH", there)
	if _, err := s.Stage(task); err == nil || err.Error() != "python: not in PATH on that host: install it, or give gorun its path" {
		t.Errorf("a program that the other host lacks: %v", err)
	}
	write(t, filepath.Join(there, "python"), "")
	if o, err := s.Stage(task); err != nil || o.Path != filepath.Join(there, "python") {
		t.Errorf("runs %s (%v), want the one in its own PATH", o.Path, err)
	}
}

// Arguments, environment variables and files arrive unchanged, whatever their names, number and size.
func TestAllArrives(t *testing.T) {
	agents, s := remoteHost(t)
	t.Chdir(t.TempDir())
	files := map[string]string{
		"data/with space": "1", "data/new\nline": "2", "data/n\xf6n-UTF-8": "3", "data/-dash": "4", "data/deep/er/x": "5",
		"data/empty": "", "data/piece": strings.Repeat("x", 768<<10), "data/long": strings.Repeat("0123456789", 300<<10), "single": "6",
	}
	for i := range 1300 {
		files[filepath.Join("data/many", strings.Repeat("n", 200)+string(rune('0'+i/100))+string(rune('a'+i%100/10))+string(rune('a'+i%10)))] = "n"
	}
	for name, text := range files {
		write(t, name, text)
	}
	if err := os.Mkdir("data/nothing", 0o700); err != nil {
		t.Fatal(err)
	}
	links := map[string]string{"data/link": "deep/er/x", "data/folder": "deep", "data/nowhere": "gone", "data/deep/up": ".."}
	for name, to := range links {
		if err := os.Symlink(to, name); err != nil {
			t.Fatal(err)
		}
	}
	in := Inputs{
		Program: "sh", Args: []string{"-c", "b\xfcd", strings.Repeat("long ", 1<<20)}, Files: []string{"data", "single"},
		Env: []string{"BIG=" + strings.Repeat("y", 3<<20), "ODD=\xff\n"},
	}
	task := offer(t, agents, in)
	o, err := s.Stage(task)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(o.Args, in.Args) || !slices.Equal(o.Env, in.Env) {
		t.Error("arguments or variables have changed on the way")
	}
	files["data/link"], files["data/folder/er/x"] = "5", "5"
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(o.Dir, name)); err != nil || string(got) != want {
			t.Errorf("%q has %.20q (%v), want %.20q", name, got, err, want)
		}
	}
	for _, name := range []string{"data/nowhere", "data/deep/up"} {
		if to, err := os.Readlink(filepath.Join(o.Dir, name)); err != nil || to != links[name] {
			t.Errorf("%s leads to %q (%v), want %q", name, to, err, links[name])
		}
	}
	if info, err := os.Stat(filepath.Join(o.Dir, "data/nothing")); err != nil || !info.IsDir() {
		t.Errorf("an empty folder is missing: %v", err)
	}

	// Starting another rank does not overwrite files that a rank has changed.
	write(t, filepath.Join(o.Dir, "single"), "changed")
	if _, err := s.Stage(task); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(o.Dir, "single")); err != nil || string(got) != "changed" {
		t.Errorf("a rank's file has %q (%v)", got, err)
	}
}

func TestFilesThatCannotBeSent(t *testing.T) {
	agents, _ := remoteHost(t)
	t.Chdir(t.TempDir())
	write(t, "data/x", "")
	if err := syscall.Mkfifo("data/pipe", 0o600); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"data":      "--file data/pipe: is not a regular file",
		"missing":   "--file missing: no such file or directory",
		"../else":   "--file ../else: want a path below the working directory",
		"/etc/motd": "--file /etc/motd: want a path below the working directory",
	} {
		in := Inputs{Program: "sh", Files: []string{name}}
		if _, err := Offer(agents, in); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

// A coordinator has every file that agents may request after the launcher has exited.
func TestFetchAllGetsEveryFileOfATask(t *testing.T) {
	agents, s := remoteHost(t)
	t.Chdir(t.TempDir())
	write(t, "run.sh", "#!/bin/sh\n")
	write(t, "data/x", "1")
	write(t, "data/same", "1")
	in := Inputs{Program: "sh", Args: []string{"run.sh"}, Files: []string{"data"}}
	task := offer(t, agents, in)
	paths, err := s.FetchAll(task)
	if err != nil || len(paths) != 3 {
		t.Fatalf("fetched %q (%v), want the task, the script and a file", paths, err)
	}
	second := NewStager(t.TempDir(), "", func(digest string, w io.Writer) error {
		for _, path := range paths {
			if got, err := checksum.File(path); err != nil || got == digest {
				text, err := os.ReadFile(path)
				_, _ = io.Copy(w, bytes.NewReader(text))
				return err
			}
		}
		return fs.ErrNotExist
	})
	if _, err := second.Stage(task); err != nil {
		t.Error(err)
	}
}
