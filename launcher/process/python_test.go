package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRunningInstead(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"env.py": "#!/usr/bin/env python3\n", "direct.py": "#! /v/python -u\n", "shell.py": "#!/bin/sh\n", "none.py": ""} {
		if err := os.WriteFile(filepath.Join(".", name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for line, want := range map[string]string{
		"/v/python3 train.py -m x":            "/v/python3 CODE train.py -m x",
		"python3.12 -u -X dev -Werror -m a.b": "python3.12 -u -X dev -Werror CODE -m a.b",
		"env.py 1":                            "/usr/bin/env python3 CODE env.py 1",
		"direct.py":                           "/v/python -u CODE direct.py",
		"shell.py python3":                    "",
		"none.py":                             "",
		"python3":                             "",
		"python3 -":                           "",
		"python3 -m":                          "",
		"python3 -X":                          "",
		"python3 -c pass":                     "",
		"python3 -i train.py":                 "",
		"python-wrapper train.py":             "",
	} {
		words, got := strings.Fields(line), ""
		if c, ok := runningInstead(Spec{Path: words[0], Args: words[1:]}, "code", "arg"); ok {
			got = strings.Replace(c.Path+" "+strings.Join(c.Args, " "), "-c code arg", "CODE", 1)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
