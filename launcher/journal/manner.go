package journal

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/logs"
)

// Manner is how an output shows what it is given.
type Manner struct {
	Files  string     // folder for what ranks write, a file each; "" for none
	Append bool       // to the files that are there, instead of emptying them
	Quiet  bool       // nothing is shown but the last lines
	Bare   bool       // ranks' lines are shown without their numbers
	Result bool       // what ranks write to standard output is shown in spite of Quiet
	Waits  bool       // a terminal that takes nothing makes ranks wait too
	Style  logs.Style // of gorun's own lines, and of ranks' unless they are bare
	Job    string     // that records are about
}

// Logger writes to w in this manner.
func (m Manner) Logger(w io.Writer) zerolog.Logger {
	log := m.Style.To(w)
	if m.Job != "" {
		log = log.With().Str("job", m.Job).Logger()
	}
	return log
}

// records are lines of a rank for machines.
func (o *Output) records(by drawer, lines []byte) []byte {
	var all bytes.Buffer
	log, stream := o.manner.Logger(&all), "stdout"
	if by.from == control.FromStderr {
		stream = "stderr"
	}
	for line := range bytes.Lines(lines) {
		text := strings.TrimPrefix(string(bytes.TrimRight(line, "\r\n")), fmt.Sprintf("[%d] ", by.rank))
		log.Log().Str(zerolog.LevelFieldName, zerolog.LevelInfoValue).Int("rank", by.rank).Str(logs.Stream, stream).Str(zerolog.MessageFieldName, text).Send() // whatever the least level: it is the program's
	}
	return all.Bytes()
}
