package settings

import (
	"reflect"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/settings/settingstest"
)

type inner struct {
	Size int `json:"size"`
}

type sample struct {
	inner
	Steps  []*sample
	ByName map[string]inner `json:"by_name,omitempty"`
	Free   map[string]any
}

var rules = Rules{Harmless: "note\n\tversion"}.With(Rules{Unsupported: map[string]string{"beams": `[1, "off"]`}})

func TestCheck(t *testing.T) {
	for text, want := range map[string]Findings{
		`{"size": 1, "note": 2, "version": {"x": 1}, "beams": 1.0, "free": {"y": 1}}`: {},
		`{"beams": null, "new": null, "inner": 1, "not": 1}`:                          {Unknown: []string{"inner", "new", "not"}},
		`{"steps": [{"a": 1}, null, {"a": 2, "beams": [2,
			3]}], "by_name": {"k": {"b": 1}}}`: {Unknown: []string{"by_name.b", "steps.a"}, Unsupported: []string{"steps.beams is [2,3]"}},
	} {
		if got := Check([]byte(text), rules, &sample{}); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q, want %q", text, got, want)
		}
	}
}

func TestWarningIsOneLineOfRankZero(t *testing.T) {
	var w Warning
	got := settingstest.Stderr(t, func() {
		w.Print("nothing")
		w.Add("a.json", Findings{Unknown: []string{"x\n\x1b", "y"}, Unsupported: []string{"z is 2"}})
		w.Print("model m")
		t.Setenv("RANK", "1")
		w.Print("model m")
	})
	if want := "warning: model m: ignoring unknown settings in a.json: x\ufffd\ufffd, y; unsupported settings in a.json: z is 2\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func FuzzCheck(f *testing.F) {
	f.Add(`{"steps": [{"beams": 1e999}], "by_name": {"k": 1}}`)
	f.Fuzz(func(_ *testing.T, text string) { Check([]byte(text), rules, sample{}) })
}
