package runs

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/display"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	none        = "-" // placeholder for a missing value
	cellWidth   = 40
	longestLine = 100 // maximum width of a program and its settings
)

// WriteList prints one line per run, with times in the given zone.
func WriteList(w io.Writer, all []Summary, zone *time.Location) error {
	t := display.NewTable()
	t.Row("job", "started", "state", "steps", "time", "loss", "code", "program")
	for _, s := range all {
		loss, ok := s.Values[lossName]
		line := s.Program
		for _, setting := range s.Settings {
			line += " " + setting.Name + "=" + setting.Value
		}
		t.Row(s.Job, s.started(zone), s.state(), strconv.Itoa(s.Steps), words.Lasted(duration(s.Seconds)),
			number(optional(loss, ok)), cmp.Or(s.Code, none), shortened(line, longestLine))
	}
	return t.Print(w)
}

func (s Summary) started(zone *time.Location) string {
	return s.Started.In(zone).Format("2006-01-02 15:04")
}

func (s Summary) state() string {
	if s.State == Failed && s.Status != nil {
		return fmt.Sprintf("%s (%d)", s.State, *s.Status)
	}
	return s.State
}

// shortened elides the middle of an overlong text, because paths tend to differ at their ends.
func shortened(text string, most int) string {
	letters := []rune(text)
	if len(letters) <= most {
		return text
	}
	return string(letters[:most/2]) + "…" + string(letters[len(letters)-(most-1)/2:])
}

func number(v *float64) string {
	if v == nil {
		return none
	}
	return strconv.FormatFloat(*v, 'g', 4, 64)
}

// WriteTable prints the comparison, with one column per run.
func (c Comparison) WriteTable(w io.Writer, zone *time.Location) error {
	t := display.NewTable()
	row := func(name string, cell func(i int, k Kept) string) {
		cells := []string{shortened(name, 2*cellWidth)}
		for i, k := range c.Runs {
			cells = append(cells, shortened(cell(i, k), cellWidth))
		}
		t.Row(cells...)
	}
	heading := func(name string) { row(name, func(int, Kept) string { return "" }) }
	numbers := func(name string, values []*float64) {
		row(name, func(i int, _ Kept) string { return number(values[i]) })
	}
	row("job", func(_ int, k Kept) string { return k.Job })
	row("program", func(_ int, k Kept) string { return k.Program })
	row("code", func(_ int, k Kept) string { return cmp.Or(k.Code, none) })
	row("started", func(_ int, k Kept) string { return k.started(zone) })
	row("state", func(_ int, k Kept) string { return k.state() })
	row("steps", func(_ int, k Kept) string {
		if k.FirstStep > 1 {
			return fmt.Sprintf("%d to %d", k.FirstStep, k.Steps)
		}
		return strconv.Itoa(k.Steps)
	})
	row("time", func(_ int, k Kept) string { return words.Lasted(duration(k.Seconds)) })
	if slices.ContainsFunc(c.SpeedUp, func(ratio *float64) bool { return ratio != nil }) {
		row("samples/s", func(_ int, k Kept) string {
			if k.SamplesPerSecond == 0 {
				return none
			}
			return words.Rate(k.SamplesPerSecond)
		})
		row("speed-up", func(i int, _ Kept) string {
			if c.SpeedUp[i] == nil {
				return none
			}
			return fmt.Sprintf("%.2f", *c.SpeedUp[i])
		})
	}
	heading("")
	if len(c.Settings) == 0 {
		heading("no settings differ")
	}
	for _, d := range c.Settings {
		row(d.Name, func(i int, _ Kept) string { return *cmp.Or(d.Values[i], new(none)) })
	}
	for _, m := range c.Metrics {
		heading("")
		for _, at := range m.AtSteps {
			numbers(fmt.Sprintf("%s at step %.0f", m.Name, at.At), at.Values)
		}
		for _, at := range m.AtSeconds {
			numbers(m.Name+" after "+words.Moment(at.At), at.Values)
		}
		numbers(m.Name+" at the end", m.Final)
	}
	return t.Print(w)
}
