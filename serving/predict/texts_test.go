package predict_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
)

// A bundle that says how texts become numbers takes texts, and numbers as before.
func TestTexts(t *testing.T) {
	dir := doubles(t, 3, &bundle.Preprocessing{Tokens: []string{"a", "b", "c"}})
	for _, c := range []struct {
		input, text string
		columns     []string
		want, why   string
	}{
		{"in.csv", "mail\nabc\nba\n", nil, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.csv", "n,mail\n1,abc\n2,ba\n", []string{"mail"}, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.csv", "p,q,r\n0,1,2\n1,0,0\n", nil, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.jsonl", "\"abc\"\n\"ba\"\n", nil, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.jsonl", "{\"n\":1,\"mail\":\"abc\"}\n{\"n\":2,\"mail\":\"ba\"}\n", []string{"mail"}, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.jsonl", "[0,1,2]\n[1,0,0]\n", nil, "[0,2,4]\n[2,0,0]\n", ""},
		{"in.csv", "n,mail\n1,abc\n2,ba\n", nil, "", "in.csv has 2 columns: select the text column with --columns"},
		{"in.csv", "n,mail\n1,abc\n2,ba\n", []string{"text"}, "", `in.csv has no column "text", only ["n" "mail"]`},
		{"in.csv", "mail\nabc\nbaz\n", nil, "", "text 2: the model has no token for 'z'"},
	} {
		out := filepath.Join(t.TempDir(), "out.jsonl")
		err := all(dir, file(t, c.input, c.text), c.columns, out)
		if c.why != "" {
			if err == nil || !strings.Contains(err.Error(), c.why) {
				t.Errorf("%q: %v, want %s", c.text, err, c.why)
			}
			continue
		}
		if got, bad := os.ReadFile(out); err != nil || bad != nil || string(got) != c.want {
			t.Errorf("%q: %q, %v, %v; want %q", c.text, got, err, bad, c.want)
		}
	}
}
