package logs

import (
	"io"
	"strings"

	"github.com/rs/zerolog"
)

// Library returns a writer for a third-party library's log, or nil if debug logging is off. gorun handles the
// conditions that libraries report, so even their errors are logged at debug level.
func Library(log zerolog.Logger, name string) io.Writer {
	if log.GetLevel() > zerolog.DebugLevel {
		return nil
	}
	return library{log.With().Str(From, name).Logger(), name + ": "}
}

// library is a writer that passes a third-party library's log to gorun's logger. It parses lines such as
// "2026/12/21 08:15:02 [WARN] raft: heartbeat timeout reached".
type library struct {
	log  zerolog.Logger
	name string // prefix of the library's messages
}

// Write logs one line of the library's output. Its DEBUG and TRACE lines are logged at trace level, and all others
// at debug level.
func (l library) Write(p []byte) (int, error) {
	level, text := zerolog.DebugLevel, strings.TrimSpace(string(p))
	if _, marked, ok := strings.Cut(text, "["); ok {
		if mark, rest, ok := strings.Cut(marked, "]"); ok {
			text = strings.TrimSpace(rest)
			if mark == "DEBUG" || mark == "TRACE" {
				level = zerolog.TraceLevel
			}
		}
	}
	l.log.WithLevel(level).Msg(strings.TrimPrefix(text, l.name))
	return len(p), nil
}
