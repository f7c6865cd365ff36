package logs

import (
	"context"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/internal/net/transfer"
)

// BeginUpload returns a Progress that reports a slow upload of the gorun binary to the logger of ctx, if it has one.
func BeginUpload(ctx context.Context, host string, bytes int64) *transfer.Progress {
	note := func(line string) { zerolog.Ctx(ctx).Info().Str("host", host).Msg(line) }
	return transfer.BeginQuiet(note, "sending gorun to "+host, bytes)
}
