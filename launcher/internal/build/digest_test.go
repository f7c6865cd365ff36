package build

import (
	"os"
	"path/filepath"
	"testing"
)

func TestADigestChangesWithTheProgramOnly(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module m\n")
	write("train.go", "package main\nimport _ \"m/model\"\nfunc main() {}\n")
	for file, command := range map[string][]string{
		"model/model.go": {"train.go"}, "a.py": {"a.py"}, "b.py": {"python3", "-u", "b.py"}, "run": {"./run"},
	} {
		after := func(name, text string) string {
			write(name, text)
			return Digest(t.Context(), command[0], command[1:])
		}
		first := after(file, "package model\n")
		write("sweeps/sweep.jsonl", file)
		same, changed := after(file, "package model\n"), after(file, "package model\nvar X int\n")
		if first == "" || same != first || changed == "" || changed == first {
			t.Errorf("%v: %q, written again %q, changed %q", command, first, same, changed)
		}
	}
	if got := Digest(t.Context(), "missing.go", nil); got != "" {
		t.Errorf("a missing program has the digest %q", got)
	}
}
