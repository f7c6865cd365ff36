package chat

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

const confinedName = "confined"

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == confinedName {
		if Confined(os.Stdin, os.Stdout) != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// folder has files, given as name and content.
func folder(t testing.TB, files ...string) string {
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(dir, files[i]), []byte(files[i+1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func confined(t *testing.T, source string) *Template {
	template, err := Read(folder(t, "chat_template.jinja", source, "tokenizer_config.json", `{"bos_token":"<s>","eos_token":{"content":"</s>"}}`))
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	template.Command = []string{self, confinedName}
	return template
}

// scripts/fixtures/chattemplates.py wrote the prompts. GORUN_TEST_TEMPLATES names another folder that it has filled.
func TestPromptsAreThoseOfTransformers(t *testing.T) {
	dir := os.Getenv("GORUN_TEST_TEMPLATES")
	if dir == "" {
		dir = "testdata"
	}
	paths, _ := filepath.Glob(filepath.Join(dir, "*.jinja"))
	if len(paths) == 0 {
		t.Fatal("there are no templates in ", dir)
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var cases []struct {
				Messages          []Message
				Prompt, Rejection string
			}
			text, err := os.ReadFile(strings.TrimSuffix(path, "jinja") + "json")
			if err := errors.Join(err, json.Unmarshal(text, &cases)); err != nil {
				t.Fatal(err)
			}
			template := confined(t, string(source))
			for i, c := range cases {
				got, err := template.Apply(t.Context(), c.Messages)
				if c.Rejection != "" {
					if r := (*Rejection)(nil); !errors.As(err, &r) || !strings.Contains(r.Reason, c.Rejection) {
						t.Errorf("conversation %d: %v, want the rejection %q", i, err, c.Rejection)
					}
				} else if err != nil || got != c.Prompt {
					t.Errorf("conversation %d: %v\n got %q\nwant %q", i, err, got, c.Prompt)
				}
			}
		})
	}
}

var hello = []Message{{Role: "user", Content: "hello", Name: "Ann"}}

func TestWhereTemplatesAreKept(t *testing.T) {
	const config, file = "tokenizer_config.json", "chat_template.jinja"
	for _, c := range []struct {
		files []string
		want  string
	}{
		{[]string{config, `{"chat_template":"{{ bos_token }}{{ messages[0].name }}","bos_token":null,"add_bos_token":true}`}, "Ann"},
		{[]string{config, `{"chat_template":[{"name":"tool_use","template":"a"},{"name":"default","template":"b"}]}`}, "b"},
		{[]string{config, `{"chat_template":[{"name":"rag","template":"a"}]}`, file, "b\r\nc\n"}, "b\nc"},
		{[]string{"special_tokens_map.json", `{"eos_token":"E"}`, file, "{{ eos_token }}"}, "E"},
		{[]string{config, `{"chat_template":[{"name":"rag","template":"a"}]}`}, `none of ["rag"] is named default`},
		{[]string{config, `{"chat_template":7}`}, "chat_template: want a string"},
		{[]string{config, `{`}, "want a JSON object"},
		{[]string{config, `{"chat_template":null}`}, ErrNone.Error()},
		{nil, ErrNone.Error()},
		{[]string{file, strings.Repeat("a", maxSource+1)}, "has more than 1048576 bytes"},
	} {
		var got string
		template, err := Read(folder(t, c.files...))
		if err == nil {
			got, err = template.Apply(t.Context(), hello)
		}
		if err == nil && got != c.want || err != nil && (len(c.want) < 8 || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%.80q: %q, %v; want %q", c.files, got, err, c.want)
		}
	}
}

func TestTemplatesAreBounded(t *testing.T) {
	testsize.Long(t)
	for name, c := range map[string]struct{ source, want string }{
		"time":      {`{% set s = 'ab' * 5000000 %}{% for i in range(100000) %}{% if 'ba ' in s %}{% endif %}{% endfor %}`, "used more than 2s of CPU time"},
		"memory":    {`{{ ('a' * 1000000000) | length }}`, "more than 256 MiB"},
		"recursion": {`{% macro f() %}{{ f() }}{% endmacro %}{{ f() }}`, "more than 2"}, // MiB or seconds
		"output":    {`{{ 'a' * 2000000 }}`, "output exceeds"},
		"files":     {`{% include 'tokenizer_config.json' %}`, "include"},
		"panic":     {`{{ 'a' | indent(-1) }}{{ 'a' * -1 }}`, "negative"},
		"unclosed":  {`{{ 'a }}`, "unclosed"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := confined(t, c.source).Apply(t.Context(), hello)
			if err == nil || !strings.Contains(err.Error(), c.want) || errors.As(err, new(*Rejection)) {
				t.Errorf("%v, want a failure with %q", err, c.want)
			}
		})
	}
}

func TestApplyEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := confined(t, "a").Apply(ctx, hello); !errors.Is(err, context.Canceled) {
		t.Errorf("%v, want context.Canceled", err)
	}
}

func FuzzLiftTexts(f *testing.F) {
	f.Add("a {%- if x +%}\n {{ '}}\\'' -}} {# c #}{{")
	f.Fuzz(func(t *testing.T, source string) {
		_, texts := liftTexts(source)
		n := 0
		for _, text := range texts {
			n += len(text.AsString())
		}
		if n > len(source) {
			t.Errorf("%d bytes of texts from %d of a template", n, len(source))
		}
	})
}
