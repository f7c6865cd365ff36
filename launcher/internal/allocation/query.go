package allocation

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/platform"
)

// queryWithin bounds a query to a scheduler, which may be busy or down. It is Slurm's default MessageTimeout.
const queryWithin = 10 * time.Second

// System returns the Sources of a process with the given environment on this host. Their queries end with ctx.
func System(ctx context.Context, environ []string) Sources {
	return Sources{
		Here: platform.Here{Environ: environ, Read: os.ReadFile},
		Stat: os.Stat,
		Query: func(program string, args ...string) string {
			ctx, cancel := context.WithTimeout(ctx, queryWithin)
			defer cancel()
			cmd := exec.CommandContext(ctx, program, args...)
			cmd.Env, cmd.WaitDelay = append(slices.Clone(environ), "SLURM_TIME_FORMAT=%s"), time.Second/10
			out, _ := cmd.Output() // a failed command prints nothing useful
			return string(out)
		},
	}
}
