package logs

import (
	"encoding/json"
	"io"
	"testing"
	"time"

	"github.com/rs/zerolog"
)

// lines are what a logger of a style writes.
func lines(style Style, say func(log zerolog.Logger)) Lines {
	var all Lines
	say(style.To(&all))
	return all
}

func TestLinesForPeople(t *testing.T) {
	got := lines(Style{}, func(log zerolog.Logger) {
		log = log.With().Str("job", "7f3a").Logger()
		log.Debug().Msg("nobody asked")
		log.Warn().Int("rank", 2).Msg(`rank 2 wrote "x" <&>`)
		log.Info().Str(Kind, Result).Msg("400 steps done")
		log.Info().Int("rank", 3).Str(Stream, "stderr").Msg("killed")
		log.Error().Strs(Output, []string{"a.go:1: syntax error", "a.go:2: another"}).Msg("doesn't compile")
	})
	want := Lines{`gorun: rank 2 wrote "x" <&>`, "400 steps done", "[3] killed", "gorun: doesn't compile\na.go:1: syntax error\na.go:2: another"}
	if len(got) != len(want) {
		t.Fatalf("%q, want %q", got, want)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("%q, want %q", got[i], want[i])
		}
	}
}

func TestRecordsForMachines(t *testing.T) {
	got := lines(Style{Format: JSON, Level: "WARNING"}, func(log zerolog.Logger) {
		log.Info().Msg("not asked for")
		log.Warn().Int("rank", 2).Msg("a\nb")
	})
	if len(got) != 1 {
		t.Fatalf("%q, want one record", got)
	}
	var record struct {
		Time           time.Time
		Level, Message string
		Rank           int
	}
	if err := json.Unmarshal([]byte(got[0]), &record); err != nil {
		t.Fatal(err)
	}
	if record.Level != "warn" || record.Message != "a\nb" || record.Rank != 2 || time.Since(record.Time).Abs() > time.Hour {
		t.Errorf("%+v", record)
	}
}

// Libraries write lines with a time and a level of their own.
func TestLibraries(t *testing.T) {
	say := func(log zerolog.Logger) {
		to := Library(log, "raft")
		if to == nil {
			return
		}
		_, _ = io.WriteString(to, "2026-12-21T08:15:02.114Z [WARN]  raft: heartbeat timeout reached: last-leader=h1\n")
		_, _ = io.WriteString(to, "2026/12/21 08:15:02.114 [DEBUG] raft: votes: needed=2\n")
		_, _ = io.WriteString(to, "a line without marks\n")
	}
	if got := lines(Style{}, say); len(got) > 0 {
		t.Errorf("%q, though nobody asked", got)
	}
	got := lines(Style{Level: "debug"}, say)
	if len(got) != 2 || got[0] != "gorun: raft: heartbeat timeout reached: last-leader=h1" || got[1] != "gorun: raft: a line without marks" {
		t.Errorf("%q", got)
	}
	if got := lines(Style{Level: "trace"}, say); len(got) != 3 {
		t.Errorf("%q, want 3", got)
	}
}

func TestStylesThatDoNotExist(t *testing.T) {
	for style, want := range map[Style]string{
		{Format: "xml"}:                 "--log-format xml: want one of text, json",
		{Format: JSON, Level: "chatty"}: "--log-level chatty: want one of trace, debug, info, warn, error",
	} {
		if err := style.Check(); err == nil || err.Error() != want {
			t.Errorf("%+v: %v, want %q", style, err, want)
		}
	}
	for _, level := range []string{"", "warn", "WARNING", "Info", "FATAL"} {
		if err := (Style{Level: level}).Check(); err != nil {
			t.Error(err)
		}
	}
}
