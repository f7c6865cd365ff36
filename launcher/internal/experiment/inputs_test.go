package experiment

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher/internal/build"
)

func TestInputsChangeOnlyWithFilesThatTheCommandReads(t *testing.T) {
	files := map[string]string{
		"train.py":         "import os, helpers as h\r\nfrom nets import (\r\n    small,\r\n)\r\n",
		"helpers.py":       "def f():\n    import train\n",
		"nets/__init__.py": "",
		"nets/small.py":    "from .layers import *\n",
		"nets/layers.py":   "",
		"nets/large.py":    "from . import layers\n",
		"go.mod":           "module example\n",
		"main.go":          "package main\nimport _ \"example/net\"\n",
		"net/net.go":       "package net\n",
		"run.sh":           "",
		"a.yaml":           "",
		"b.json":           "",
		"results.yaml":     "",
	}
	t.Chdir(t.TempDir())
	write := func(name string) {
		files[name] += "\n"
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(files[name]), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name := range files {
		write(name)
	}
	for command, want := range map[string]string{
		"train.py":                               "helpers.py nets/__init__.py nets/layers.py nets/small.py train.py",
		"python3 -u -m nets.large":               "nets/__init__.py nets/large.py nets/layers.py",
		"uv run nets/large.py":                   "nets/large.py nets/layers.py",
		"main.go":                                "main.go net/net.go",
		"sh run.sh a.yaml --model_config=b.json": "a.yaml b.json run.sh",
		"env b.json results.yaml --save a.yaml":  "",
	} {
		words := strings.Fields(command)
		c := build.Command{Program: words[0], Args: words[1:]}
		var got []string
		before := Inputs(t.Context(), c, nil, nil)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			write(name)
			after := Inputs(t.Context(), c, nil, nil)
			if !maps.Equal(before, after) {
				got = append(got, name)
			}
			before = after
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%s: the inputs are %q, want %q", command, got, want)
		}
	}
}
