// Package logs creates the single logger of a gorun process. It writes either human-readable text or one JSON
// record per line. The logger is passed down to other packages, which have none of their own.
package logs

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/rs/zerolog"
)

// A Style selects the log format and level. The zero value is text at level info.
type Style struct {
	Format string // one of Formats; "" for Text
	Level  string // minimum level, one of Levels (case-insensitive); "" for info
}

// Log formats.
const (
	Text = "text"
	JSON = "json"
)

// Formats returns the valid values of Style.Format.
func Formats() []string { return []string{Text, JSON} }

// Levels returns the valid values of Style.Level. The levels trace and debug also report faults in gorun's own
// network connections.
func Levels() []string { return []string{"trace", "debug", "info", "warn", "error"} }

// level returns zerolog's name for the level. It also accepts Horovod's WARNING and FATAL.
func (s Style) level() string {
	switch level := strings.ToLower(s.Level); level {
	case "":
		return "info"
	case "warning":
		return "warn"
	case "fatal":
		return "error"
	default:
		return level
	}
}

// Check returns an error if the format or level is invalid.
func (s Style) Check() error {
	switch {
	case s.Format != "" && !slices.Contains(Formats(), s.Format):
		return fmt.Errorf("--log-format %s: want one of %s", s.Format, strings.Join(Formats(), ", "))
	case !slices.Contains(Levels(), s.level()):
		return fmt.Errorf("--log-level %s: want one of %s", s.Level, strings.Join(Levels(), ", "))
	}
	return nil
}

// ForMachines reports whether the format is JSON.
func (s Style) ForMachines() bool { return s.Format == JSON }

// To returns a logger that writes each record to w in a single Write call.
func (s Style) To(w io.Writer) zerolog.Logger {
	level, err := zerolog.ParseLevel(s.level())
	if err != nil {
		level = zerolog.InfoLevel // Check reports the error
	}
	if s.ForMachines() {
		return zerolog.New(w).Level(level).Hook(zerolog.HookFunc(stamp))
	}
	return zerolog.New(zerolog.ConsoleWriter{
		Out: w, NoColor: true, PartsOrder: []string{zerolog.MessageFieldName}, FormatPrepare: formatText,
	}).Level(level)
}

// stamp adds a timestamp. zerolog's own timestamps are not used, because their format is a package variable.
func stamp(e *zerolog.Event, _ zerolog.Level, _ string) {
	e.Str(zerolog.TimestampFieldName, time.Now().Format("2006-01-02T15:04:05.000Z07:00"))
}

// The names of the log fields that affect how a record is printed as text. Other fields appear only in JSON,
// because the message already contains the same information.
const (
	Kind   = "kind"   // Progress or Result: the line is printed without the "gorun:" prefix
	Stream = "stream" // the output stream, of the rank in the "rank" field, that the line came from
	From   = "from"   // the library that logged the message
	Output = "output" // output lines of another program, printed after the message
)

// The values of the log field "kind", which marks a record as a progress update or as a result.
const (
	Progress = "progress"
	Result   = "result"
)

// formatText rewrites a log record for text output. It builds the whole line, with its prefix, in the message
// field, and removes all other fields.
func formatText(record map[string]any) error {
	text, _ := record[zerolog.MessageFieldName].(string)
	switch {
	case record[Stream] != nil:
		text = fmt.Sprintf("[%v] %s", record["rank"], text)
	case record[Kind] != nil:
	case record[From] != nil:
		text = fmt.Sprintf("gorun: %v: %s", record[From], text)
	default:
		text = "gorun: " + text
	}
	more, _ := record[Output].([]any)
	for _, line := range more {
		text += fmt.Sprintf("\n%v", line)
	}
	clear(record)
	record[zerolog.MessageFieldName] = text
	return nil
}

// Lines collects a logger's records for later display, one per element.
type Lines []string

// Write appends one record.
func (l *Lines) Write(p []byte) (int, error) {
	*l = append(*l, strings.TrimSuffix(string(p), "\n"))
	return len(p), nil
}
