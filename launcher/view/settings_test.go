package view

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestSettingsOf(t *testing.T) {
	for typed, want := range map[string]string{
		"--lr 0.1 -epochs=3 --fast --shift -0.5":   "[{lr 0.1} {epochs 3} {fast true} {shift -0.5}]",
		"data.csv model.depth=4 -- more":           "[{arg1 data.csv} {model.depth 4} {arg2 more}]",
		"--tag a --tag b --dry":                    "[{tag a,b} {dry true}]",
		"--api-key k --hf_token=t --max-tokens 64": "[{api-key ***} {hf_token ***} {max-tokens 64}]",
	} {
		if got := fmt.Sprint(SettingsOf(strings.Fields(typed))); got != want {
			t.Errorf("%s: %s, want %s", typed, got, want)
		}
	}
}

func TestMasked(t *testing.T) {
	for typed, want := range map[string]string{
		"--password p db.secret=s --env HF_TOKEN=t --env=A_SECRET=s --env HF_TOKEN x.go": "--password *** db.secret=*** --env HF_TOKEN=*** --env=A_SECRET=*** --env HF_TOKEN x.go",
		"--db postgres://me:p@db/x https://h/f?a=1&sig=s":                                "--db postgres://***@db/x https://h/f?a=1&sig=***",
		"--notify https://hooks.example/T1/s --notify=http://h:1/?s":                     "--notify https://hooks.example/*** --notify=http://h:1/***",
		"--tokenizer bpe --key-dim 8 --eos-token </s> --key cluster.key --passes 2":      "",
	} {
		if want == "" {
			want = typed
		}
		if got := strings.Join(Masked(strings.Fields(typed)), " "); got != want {
			t.Errorf("%s: %s, want %s", typed, got, want)
		}
	}
}

func FuzzSettingsOf(f *testing.F) {
	f.Add("--lr 0.1 a=b -- --token=x -=")
	f.Add(strings.Repeat("é", 300) + " \xff")
	f.Fuzz(func(t *testing.T, typed string) {
		seen := map[string]bool{}
		for _, s := range SettingsOf(strings.Split(typed, " ")) {
			if seen[s.Name] || !utf8.ValidString(s.Name+s.Value) || len(s.Value) > 3*maxSettingBytes {
				t.Errorf("%q: setting %q", typed, s)
			}
			seen[s.Name] = true
		}
	})
}
