package journal

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// Manner holds the options for how an Output displays and stores the lines that the ranks and gorun print.
type Manner struct {
	Files  string     // directory for per-rank log files; "" for none
	Append bool       // append to existing files instead of replacing them
	Quiet  bool       // show only the final lines
	Bare   bool       // omit the rank prefix from ranks' lines
	Result bool       // show the ranks' standard output despite Quiet
	Waits  bool       // a blocked terminal blocks the ranks instead of dropping lines
	Style  logs.Style // format of gorun's own lines, and of ranks' lines unless Bare is set
	Job    string     // job name for structured log records
}

// Logger returns a logger that writes to w in the configured style.
func (m Manner) Logger(w io.Writer) zerolog.Logger {
	log := m.Style.To(w)
	if m.Job != "" {
		log = log.With().Str("job", m.Job).Logger()
	}
	return log
}

// records converts a rank's lines to JSON log records.
func (o *Output) records(by lineSource, lines []byte) []byte {
	var all bytes.Buffer
	log, stream := o.manner.Logger(&all), "stdout"
	if by.from == control.FromStderr {
		stream = "stderr"
	}
	for line := range bytes.Lines(lines) {
		text := strings.TrimPrefix(string(bytes.TrimRight(line, "\r\n")), fmt.Sprintf("[%d] ", by.rank))
		// Log bypasses the minimum level, which doesn't apply to the program's own output.
		log.Log().Str(zerolog.LevelFieldName, zerolog.LevelInfoValue).Int("rank", by.rank).
			Str(logs.Stream, stream).Str(zerolog.MessageFieldName, text).Send()
	}
	return all.Bytes()
}
