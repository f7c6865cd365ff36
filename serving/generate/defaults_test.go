package generate

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/ml/settings/settingstest"
)

// configured loads the tiny Llama 3 with files, given as name and content, and also returns its warnings.
func configured(t *testing.T, files ...string) (m *Model, warnings string, err error) {
	t.Helper()
	dir := folder(t, "llama3", letters)
	for i := 0; i < len(files); i += 2 {
		put(t, dir, files[i], files[i+1])
	}
	warnings = settingstest.Stderr(t, func() { m, err = Load(open(t, dir), Options{Threads: 1}) })
	if err == nil {
		t.Cleanup(func() { _ = m.Close() })
	}
	return m, warnings, err
}

func quiet(t *testing.T, files ...string) *Model {
	t.Helper()
	m, warnings, err := configured(t, files...)
	if err != nil || warnings != "" {
		t.Fatalf("%q: error %v, warnings %q", files, err, warnings)
	}
	return m
}

const generationFile = "generation_config.json"

func TestGreedyTextOfTransformers(t *testing.T) {
	for _, c := range settingstest.Cases[struct {
		File, Text     string
		Most           int
		Prompt, Tokens []int
	}](t, "generations.json") {
		if got := written(t, quiet(t, c.File, c.Text), Request{Tokens: c.Prompt, MaxTokens: c.Most}); !slices.Equal(got.Tokens, c.Tokens) {
			t.Errorf("%s: %v, want %v", c.Text, got.Tokens, c.Tokens)
		}
	}
}

func TestDefaults(t *testing.T) {
	for text, want := range map[string][2]Request{ // for a greedy and for a sampling caller
		`{}`:                   {{}, {Temperature: 2}},
		`{"temperature": 0.5}`: {{}, {Temperature: 0.5}},
		`{"do_sample": false, "temperature": 0.5}`: {},
		`{"do_sample": true}`:                      {{Temperature: 1, TopK: 50}, {Temperature: 1, TopK: 50}},
		`{"top_k": 3, "top_p": 0.5, "min_p": 0.1, "repetition_penalty": 2, "max_new_tokens": 9, "stop_strings": "a"}`: {
			{TopK: 3, TopP: 0.5, MinP: 0.1, RepetitionPenalty: 2, MaxTokens: 9, Stop: []string{"a"}},
			{TopK: 3, TopP: 0.5, MinP: 0.1, RepetitionPenalty: 2, MaxTokens: 9, Stop: []string{"a"}, Temperature: 2},
		},
	} {
		m := quiet(t, generationFile, text)
		if got := [2]Request{m.Defaults(Request{}), m.Defaults(Request{Temperature: 2})}; !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, want %+v", text, got, want)
		}
	}
}

func TestReportedAndRefusedGenerationSettings(t *testing.T) {
	_, warnings, err := configured(t, generationFile, `{"num_beams": 4, "max_length": 30, "typical_p": 1, "mood": 1}`)
	if want := "unknown settings in generation_config.json: mood; unsupported settings in generation_config.json: num_beams is 4, max_length is 30\n"; err != nil || !strings.HasSuffix(warnings, want) {
		t.Errorf("error %v, warnings %q, want %q", err, warnings, want)
	}
	for _, setting := range []string{`"repetition_penalty": 0`, `"bad_words_ids": [[48]]`, `"top_p": 2`, `"suppress_tokens": "a"`} {
		if _, _, err := configured(t, generationFile, "{"+setting+"}"); err == nil || !strings.Contains(err.Error(), strings.Split(setting, `"`)[1]) {
			t.Errorf("%s: error %v", setting, err)
		}
	}
	m := quiet(t, generationFile, `{"no_repeat_ngram_size": 1, "min_new_tokens": 100}`)
	got, err := m.Generate(t.Context(), Request{Prompt: "a", Temperature: 1e300}, nil)
	if distinct := slices.Compact(slices.Sorted(slices.Values(got.Tokens))); !errors.Is(err, errAllBanned) || len(distinct) != 45 || len(got.Tokens) != 45 {
		t.Errorf("%v, error %v: want each token once, except the prompt's and the two end tokens", got.Tokens, err)
	}
}

func TestSpecialTokensEndAText(t *testing.T) {
	r := Request{Tokens: []int{7}, Temperature: 9, Seed: 3, MaxTokens: 12}
	long := []string{generationFile, `{"suppress_tokens": [2, 4]}`}
	free := written(t, quiet(t, long...), r)
	runes := []rune(free.Text)
	at := 3
	for slices.Contains(runes[:at], runes[at]) {
		at++
	}
	special, before := string(runes[at]), string(runes[:at])
	m := quiet(t, append(long, "tokenizer_config.json", fmt.Sprintf(`{"eos_token": %q}`, special))...)
	if got := written(t, m, r); got.Text != before || got.Reason != "stop" {
		t.Errorf("%q with eos_token %q: %+v", free.Text, special, got)
	}
	m = quiet(t, append(long, "tokenizer_config.json", fmt.Sprintf(`{"extra_special_tokens": [%q]}`, special))...)
	for stop, want := range map[string]string{
		special:                        before,
		string(runes[at-1 : at+2]):     string(runes[:at-1]),
		special + "#":                  strings.ReplaceAll(free.Text, special, ""),
		string(runes[at-1:at+1]) + "#": strings.ReplaceAll(free.Text, special, ""),
	} {
		r.Stop = []string{stop}
		if got := written(t, m, r); got.Text != want {
			t.Errorf("%q with the special token %q and the stop word %q: %q, want %q", free.Text, special, stop, got.Text, want)
		}
	}
}
