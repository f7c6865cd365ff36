package launcher

import (
	"bytes"
	"errors"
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
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/process"
)

// farHost returns a job's agent server and a remote host's stager, connected by the real control plane.
func farHost(t *testing.T) (*control.Agents, *stager) {
	t.Helper()
	secret := [control.SecretBytes]byte{1, 2, 3}
	b, hub := plane(t, secret)
	agents, err := hub.ServeAgents(func(control.AgentNews) error { return nil })
	if err != nil {
		t.Fatal(err)
	}
	far, err := control.Dial(t.Context(), control.Env{Job: "j1", Broker: b.addr(), Member: "agent far"}, secret)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = far.Close() })
	return agents, suppliesOf(t, far)
}

func suppliesOf(t *testing.T, far *control.Client) *stager {
	return newStager(t.TempDir(), "", func(digest string, w io.Writer) error { return far.Fetch(t.Context(), digest, w) })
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
				agents, s := farHost(t)
				dir := t.TempDir()
				t.Chdir(dir)
				const text = "#!/bin/sh\necho hi\n"
				path := filepath.Join(dir, "bin", "run.sh")
				write(t, path, text)
				l := &launch{Options: Options{Program: path}, bin: binary{path: path}, dir: dir}
				switch what {
				case "script":
					l.Program, l.Args = "sh", []string{"-e", path, "x"}
				case "relative script":
					l.Program, l.Args = "sh", []string{"-e", "bin/run.sh", "x"}
				}
				if err := l.offer(agents); err != nil {
					t.Fatal(err)
				}
				if c.there == "" {
					if err := os.Remove(path); err != nil {
						t.Fatal(err)
					}
				} else {
					write(t, path, c.there)
				}
				o, err := s.ready(l.task)
				if err != nil {
					t.Fatal(err)
				}
				want, got := path, o.Path
				if what != "program" {
					want, got = l.Args[1], o.Args[1]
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
					if again, err := s.ready(l.task); err != nil || again.Path != o.Path || !slices.Equal(again.Args, o.Args) {
						t.Errorf("started again from %s %q (%v), want %s %q", again.Path, again.Args, err, o.Path, o.Args)
					}
				}
			})
		}
	}
}

// In a job's own working directory, a script is placed next to the files that were sent with it.
func TestAScriptIsBesideItsFiles(t *testing.T) {
	agents, s := farHost(t)
	t.Chdir(t.TempDir())
	write(t, "src/main.py", "import lib")
	write(t, "src/lib.py", "")
	l := &launch{Options: Options{Program: "python3", Args: []string{"src/main.py"}, Files: []string{"src/lib.py"}}}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	for range 2 { // once per rank
		o, err := s.ready(l.task)
		if err != nil || !slices.Equal(o.Args, l.Args) {
			t.Fatalf("arguments are %q (%v), want %q", o.Args, err, l.Args)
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
	agents, s := farHost(t)
	l := &launch{Options: Options{Program: "python"}, bin: binary{path: path}}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	if o, err := s.ready(l.task); err != nil || o.Path != path {
		t.Errorf("runs %s (%v), want %s", o.Path, err, path)
	}
	write(t, path, "#!/bin/zsh\n")
	s = newStager(s.folder, "", s.fetch) // a second remote host
	there := t.TempDir()
	t.Setenv("PATH", there)
	if _, err := s.ready(l.task); err == nil || err.Error() != "python: not in PATH on that host: install it, or give gorun its path" {
		t.Errorf("a program that the other host lacks: %v", err)
	}
	write(t, filepath.Join(there, "python"), "")
	if o, err := s.ready(l.task); err != nil || o.Path != filepath.Join(there, "python") {
		t.Errorf("runs %s (%v), want the one in its own PATH", o.Path, err)
	}
}

// Arguments, environment variables and files arrive unchanged, whatever their names, number and size.
func TestAllArrives(t *testing.T) {
	agents, s := farHost(t)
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
	l := &launch{Options: Options{
		Program: "sh", Args: []string{"-c", "b\xfcd", strings.Repeat("long ", 1<<20)}, Files: []string{"data", "single"},
		Forward: []string{"BIG=" + strings.Repeat("y", 3<<20), "ODD=\xff\n"},
	}}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	o, err := s.ready(l.task)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(o.Args, l.Args) || !slices.Equal(o.Env, l.Forward) {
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
	if _, err := s.ready(l.task); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(o.Dir, "single")); err != nil || string(got) != "changed" {
		t.Errorf("a rank's file has %q (%v)", got, err)
	}
}

func TestFilesThatCannotBeSent(t *testing.T) {
	agents, _ := farHost(t)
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
		l := &launch{Options: Options{Program: "sh", Files: []string{name}}}
		if err := l.offer(agents); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
}

// A coordinator has every file that agents may request after the launcher has exited.
func TestAKeeperPassesOnWhatRanksNeed(t *testing.T) {
	agents, s := farHost(t)
	t.Chdir(t.TempDir())
	write(t, "run.sh", "#!/bin/sh\n")
	write(t, "data/x", "1")
	write(t, "data/same", "1")
	l := &launch{Options: Options{Program: "sh", Args: []string{"run.sh"}, Files: []string{"data"}}}
	if err := l.offer(agents); err != nil {
		t.Fatal(err)
	}
	paths, err := s.all(l.task)
	if err != nil || len(paths) != 3 {
		t.Fatalf("a keeper has %q (%v), want the task, the script and a file", paths, err)
	}
	second := newStager(t.TempDir(), "", func(digest string, w io.Writer) error {
		for _, path := range paths {
			if got, err := checksum.File(path); err != nil || got == digest {
				text, err := os.ReadFile(path)
				_, _ = io.Copy(w, bytes.NewReader(text))
				return err
			}
		}
		return fs.ErrNotExist
	})
	if _, err := second.ready(l.task); err != nil {
		t.Error(err)
	}
}

func TestArgumentsThatAreTooLong(t *testing.T) {
	long := strings.Repeat("x", 1000)
	many := slices.Repeat([]string{long}, 3000)
	for _, c := range []struct {
		err       error
		args, env []string
		want      string
	}{
		{syscall.ENOENT, []string{"a"}, nil, "no such file or directory"},
		{syscall.E2BIG, []string{"a", strings.Repeat("x", process.LongestString)}, nil, "argument list too long: argument 1 has 131072 bytes, and the kernel's limit is 131071: pass it in a file"},
		{syscall.E2BIG, []string{"a"}, []string{"BIG=" + strings.Repeat("x", process.LongestString)}, "argument list too long: variable BIG has 131076 bytes, and the kernel's limit is 131071: pass it in a file"},
		{syscall.E2BIG, many, []string{"A=b"}, "argument list too long: the arguments have 2957 KiB and the environment has 1 KiB, and the kernel's limit for both is 2048 KiB: pass them in a file, or raise ulimit -s"},
	} {
		if got := process.TooLong(c.err, c.args, c.env, 8<<20); got.Error() != c.want || !errors.Is(got, c.err) {
			t.Errorf("%v\nwant %s", got, c.want)
		}
	}
	// The kernel enforces the same limit.
	a := process.NewAgent(nil, func(bool, int, []byte, []byte) {}, func(job.Event) {})
	_, err := a.Start(process.Spec{Member: "0.1", Path: "/bin/true", Env: []string{"BIG=" + strings.Repeat("x", process.LongestString)}})
	if err == nil || !strings.Contains(err.Error(), "variable BIG has 131076 bytes") {
		t.Errorf("started with a variable that is too long: %v", err)
	}
	if _, err = a.Start(process.Spec{Member: "0.2", Path: "/bin/true", Env: []string{"BIG=" + strings.Repeat("x", process.LongestString-5)}}); err != nil {
		t.Errorf("not started with the longest variable there can be: %v", err)
	}
	a.Close(job.DrainWithin)
}
