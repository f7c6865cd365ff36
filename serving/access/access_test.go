package access

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

const example = `
- who: [groups=shop, "email=*@example.com", realm.roles=buyer, "https://a.example/tier=2"]
  may: predict
  models: [digits, "spam-*"]
  rate: 600/m
- who: [token, "certificate=spiffe://prod/*"]
  may: [observe, promote]
  models: "*"
- {who: sub=ann, may: explain, models: digits, rate: unlimited}
`

func TestWhoMayDoWhat(t *testing.T) {
	roles, err := Parse([]byte("\ufeff" + example))
	if err != nil {
		t.Fatal(err)
	}
	claims := func(text string) (c Caller) {
		if err := json.Unmarshal([]byte(text), &c.Claims); err != nil {
			t.Fatal(err)
		}
		return c
	}
	const shop, all = "predict:digits predict:spam-a/b", "observe:digits observe:spam-a/b observe:digits2 promote:digits promote:spam-a/b promote:digits2"
	for _, c := range []struct {
		caller Caller
		want   string
	}{
		{Caller{}, ""},
		{Caller{Token: true}, all},
		{Caller{Certificate: []string{"batch", "spiffe://prod/ns/a"}}, all},
		{Caller{Certificate: []string{"spiffe://test/ns/a"}}, ""},
		{claims(`{"token":true,"certificate":"spiffe://prod/a"}`), ""},
		{claims(`{"groups":["other","shop"]}`), shop},
		{claims(`{"groups":"shops"}`), ""},
		{claims(`{"email":"bo@example.com","email_verified":true}`), shop},
		{claims(`{"email":"bo@example.com","email_verified":false}`), ""},
		{claims(`{"email":"bo@example.com","email_verified":"false"}`), ""},
		{claims(`{"email":"bo@example.com","email_verified":[]}`), ""},
		{claims(`{"email":"bo@example.com.test"}`), ""},
		{claims(`{"realm":{"roles":["buyer"]}}`), shop},
		{claims(`{"https://a.example/tier":2}`), shop},
		{claims(`{"sub":"ann","groups":["shop"]}`), shop + " explain:digits"},
	} {
		var got []string
		for _, a := range []Action{Predict, Observe, Explain, Promote, Open, ""} {
			for _, model := range []string{"digits", "spam-a/b", "digits2"} {
				if roles.Of(c.caller).May(a, model) {
					got = append(got, string(a)+":"+model)
				}
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v may %q, want %q", c.caller, got, c.want)
		}
	}
	if got := roles[:2].Rate().String(); got != "600/m" || roles.Rate() != unlimited || roles[1:2].Rate() != (Rate{}) {
		t.Errorf("the rates are %v, %v and %#v; want the highest that is stated", got, roles.Rate(), roles[1:2].Rate())
	}
}

func TestMistakesHaveTheirLine(t *testing.T) {
	const good = "- who: token\n  may: predict\n  models: a\n"
	for text, want := range map[string]string{
		"":                                     "line 1: no roles",
		"roles:\n" + good:                      "line 1: want a list",
		good + "- ann":                         "line 4: want a role",
		good + "  model: b":                    `line 4: "model" is not a field`,
		good + "  who: sub=ann":                "line 4: who is given twice",
		good + "  rate: 0/s":                   `line 4: rate: "0/s" is not a rate`,
		good + "  rate: 5/d":                   `line 4: rate: "5/d" is not a rate`,
		good + "- who: token\n  may: predict":  "line 4: the role has no models",
		good + "- who: ann":                    "line 4: who: want CLAIM=VALUE",
		good + "- who: groups=":                "line 4: who: want CLAIM=VALUE",
		good + "- who: token=hunter2":          "line 4: who: want token alone",
		good + "- who: []":                     "line 4: who: want a value",
		good + "- may:\n  - predict\n  - open": `line 6: may: "open" is not an action`,
		good + "- models: a, b":                "line 4: models: \"a, b\" has a comma",
		good + "- models: *\n":                 "line 4: did not find expected alphabetic or numeric character: put quotes",
		good + "---\n" + good:                  "line 4: unexpected second YAML document",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

func TestAMistakeIsToldOnceAndChangesNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "roles")
	f := NewFile(path)
	for i, c := range []struct {
		text         string // none if empty
		read, failed bool
		roles        int
	}{
		{example, true, false, 3},
		{example, false, false, 3},
		{"- ann", false, true, 3},
		{"- ann", false, false, 3},
		{"", false, true, 3},
		{"", false, false, 3},
		{"[]", true, false, 0},
	} {
		os.Remove(path)
		if c.text != "" {
			if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if digest, err := f.Refresh(); (digest != "") != c.read || (err != nil) != c.failed || len(f.Roles()) != c.roles {
			t.Errorf("step %d: %q, %v, %d roles; want %+v", i, digest, err, len(f.Roles()), c)
		}
	}
}

func TestRates(t *testing.T) {
	var l Limiter
	now, two := time.Unix(1e9, 0), Rate{2, time.Minute}
	for i, c := range []struct {
		caller      string
		after, wait time.Duration
	}{{"a", 0, 0}, {"a", 0, 0}, {"a", 0, 30}, {"b", 0, 0}, {"a", 20, 10}, {"a", 31, 0}, {"a", 31, 29}} {
		if wait := l.Take(c.caller, two, now.Add(c.after*time.Second)); wait.Round(time.Millisecond) != c.wait*time.Second {
			t.Errorf("request %d waits %v, want %d s", i, wait, c.wait)
		}
	}
	now = now.Add(31 * time.Second)
	for i := range maxCallers + 1000 {
		l.Take(strconv.Itoa(i), two, now)
		if i%1000 == 0 && l.Take("a", two, now) == 0 {
			t.Fatalf("%d others have made it forget a caller who goes on asking", i)
		}
	}
	if len(l.callers) != maxCallers || l.recent.Len() != maxCallers {
		t.Errorf("it remembers %d and %d callers, want %d", len(l.callers), l.recent.Len(), maxCallers)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(example)
	f.Add("- &a {who: *a}")
	f.Add("---")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Parse([]byte(text)); err != nil && !strings.HasPrefix(err.Error(), "line ") {
			t.Errorf("%v has no line", err)
		}
	})
}

func FuzzParseRate(f *testing.F) {
	f.Add("50")
	f.Add("600/m")
	f.Add("unlimited")
	f.Fuzz(func(t *testing.T, text string) {
		if r, err := ParseRate(text); err == nil {
			if again, err := ParseRate(r.String()); err != nil || again != r {
				t.Errorf("%q is %v, which is read as %v, %v", text, r, again, err)
			}
		}
	})
}

// FuzzMatch checks patterns by regular expressions.
func FuzzMatch(f *testing.F) {
	f.Add("a*a", "a")
	f.Add("*b*bc", "abbc")
	f.Add("a**", "a/b")
	f.Fuzz(func(t *testing.T, pattern, text string) {
		dumb, err := regexp.Compile(`(?s)^` + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + `$`)
		if err == nil && utf8.ValidString(text) && match(pattern, text) != dumb.MatchString(text) {
			t.Errorf("%q matches %q: %t", pattern, text, match(pattern, text))
		}
	})
}
