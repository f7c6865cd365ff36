package jobcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/text/bytesize"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func checkpointsCommand() *cobra.Command {
	var asJSON, verify bool
	cmd := &cobra.Command{
		Use: "checkpoints [--json] [--verify] {DIR|s3://BUCKET/PREFIX}", Short: "List and verify checkpoints",
		Args: cmdline.Args(1, 1), DisableFlagsInUseLine: true,
		Long: `List the checkpoints in a directory or object store, newest first, with their
step, epoch, size, number of ranks, run, age and state. The latest run, which
gorun --resume continues, is listed first; --resume=RUN selects another run.
The exit status is 74 if any checkpoint is damaged.`,
		Example: "  gorun checkpoints --verify ck",
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := checkpoint.Open(args[0], os.LookupEnv)
			if err != nil {
				return &launcher.Refusal{Status: control.StatusUsage, Text: err.Error()}
			}
			defer a.Close()
			if err := checkListable(args[0]); err != nil {
				return err
			}
			all, err := a.List(cmd.Context(), verify)
			if err != nil {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: err.Error()}
			}
			write := writeCheckpoints
			if asJSON {
				write = writeCheckpointsJSON
			}
			if err := write(cmd.OutOrStdout(), all, time.Now()); err != nil {
				return err
			}
			damaged := 0
			for _, e := range all {
				if e.Damaged {
					damaged++
				}
			}
			if damaged > 0 {
				return &launcher.Refusal{Status: control.StatusCheckpoint, Text: fmt.Sprintf("%d of %d checkpoints in %s can't be used", damaged, len(all), args[0])}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	cmd.Flags().BoolVar(&verify, "verify", false, "read each checkpoint in full and verify its checksums")
	return cmd
}

// checkListable returns a usage error if the argument of gorun checkpoints is a single checkpoint or a local
// directory that does not exist. Printing "no checkpoints" instead would hide a typo.
func checkListable(address string) error {
	if archive, one := cli.SingleCheckpoint(address); one {
		return launcher.Usage(fmt.Sprintf("%s: this is a single checkpoint; use %s", address, launcher.Quote([]string{"gorun", "checkpoints", archive})))
	}
	if store.IsAddress(address) {
		return nil
	}
	if _, err := os.Stat(location.Path(address)); errors.Is(err, fs.ErrNotExist) {
		return launcher.Usage(address + ": no such directory")
	}
	return nil
}

func writeCheckpointsJSON(w io.Writer, all []checkpoint.Entry, _ time.Time) error {
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(all)
}

func writeCheckpoints(w io.Writer, all []checkpoint.Entry, now time.Time) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(w, "no checkpoints")
		return err
	}
	orDash := func(n int) string {
		if n == 0 {
			return "-"
		}
		return strconv.Itoa(n)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "STEP\tEPOCH\tSIZE\tRANKS\tRUN\tAGE\tSTATE")
	for _, e := range all {
		state := e.Problem
		if state == "" {
			state = "intact"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n",
			e.Step, orDash(e.Epoch), bytesize.Decimal(e.Bytes, bytesize.ThreeDigits), orDash(e.Ranks), cmp.Or(e.Run, "-"), age(now.Sub(e.Created)), state)
	}
	return t.Flush()
}

// age formats a duration in a single, coarse unit.
func age(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", max(0, int(d.Seconds())))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d d", int(d.Hours()/24))
}
