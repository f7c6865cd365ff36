package infercmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/gorun-ml/gorun/serving/generate"
)

// A printer streams generated text to standard output.
type printer struct {
	quiet    bool // print nothing, and only record timings
	terminal bool
	began    time.Time
	first    time.Duration // time to the first piece of text
	open     bool          // the last line has no newline yet
}

func (p *printer) print(text string) error {
	if p.first == 0 {
		p.first = time.Since(p.began)
	}
	if p.terminal {
		text = strings.Map(dropControl, text)
	}
	if p.quiet || text == "" {
		return nil
	}
	p.open = !strings.HasSuffix(text, "\n")
	_, err := os.Stdout.WriteString(text)
	return err
}

// dropControl is a strings.Map function that removes control characters, so that a model cannot control the
// terminal.
func dropControl(r rune) rune {
	if unicode.IsControl(r) && r != '\n' && r != '\t' {
		return -1
	}
	return r
}

// end prints a newline if the generated text did not end with one.
func (p *printer) end() error {
	if !p.open {
		return nil
	}
	return p.print("\n")
}

// report prints the token count and timings of a text generation as one line on standard error. With --json, it
// prints the whole result as JSON instead.
func (o *generateFlags) report(r generate.Result, p *printer) error {
	took := time.Since(p.began)
	if o.json {
		out := json.NewEncoder(os.Stdout)
		out.SetEscapeHTML(false)
		return out.Encode(struct {
			Text         string  `json:"text"`
			Tokens       []int   `json:"tokens"`
			PromptTokens int     `json:"prompt_tokens"`
			Reason       string  `json:"finish_reason"`
			Seed         uint64  `json:"seed"`
			First        float64 `json:"first_token_seconds"`
			Seconds      float64 `json:"seconds"`
		}{r.Text, r.Tokens, r.PromptTokens, r.Reason, o.Seed, cmp.Or(p.first, took).Seconds(), took.Seconds()})
	}
	line := fmt.Sprintf("gorun: %d tokens · %.1f s · %.0f tokens/s", len(r.Tokens), took.Seconds(), float64(len(r.Tokens))/took.Seconds())
	if o.Temperature > 0 {
		line += fmt.Sprintf(" · seed %d", o.Seed)
	}
	switch {
	case r.Reason == "length" && len(r.Tokens) == o.MaxTokens:
		line += " · stopped by --max-tokens"
	case r.Reason == "length":
		line += " · context is full"
	}
	fmt.Fprintln(os.Stderr, line)
	return nil
}
