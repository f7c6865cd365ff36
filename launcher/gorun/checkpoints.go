package main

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
	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

func checkpointsCommand() *cobra.Command {
	var asJSON, verify bool
	cmd := &cobra.Command{
		Use: "checkpoints [--json] [--verify] {DIR|s3://BUCKET/PREFIX}", Short: "List checkpoints", Args: arguments(1, 1), DisableFlagsInUseLine: true,
		Long: "List the checkpoints of a folder or an object store, the newest first: step, epoch, size,\n" +
			"ranks that wrote it, run, age, and whether it is whole. The latest run comes first, which\n" +
			"gorun --resume continues; --resume=RUN chooses another. --verify reads every byte.\n" +
			"It ends with status 74 if one is damaged.",
		Example: "  gorun checkpoints --verify ck",
		RunE: func(cmd *cobra.Command, args []string) error {
			a, err := checkpoint.Open(args[0], os.LookupEnv)
			if err != nil {
				return &launcher.Refusal{Status: control.StatusUsage, Text: err.Error()}
			}
			defer a.Close()
			if err := listable(args[0]); err != nil {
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
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	cmd.Flags().BoolVar(&verify, "verify", false, "read every byte")
	return cmd
}

// listable refuses what can have no checkpoints, because "none" would hide a mistyped name.
func listable(address string) error {
	if archive, one := oneCheckpoint(address); one {
		return launcher.Usage(fmt.Sprintf("%s: is one checkpoint: type %s", address, launcher.Quote([]string{"gorun", "checkpoints", archive})))
	}
	if store.IsAddress(address) {
		return nil
	}
	if _, err := os.Stat(location.Path(address)); errors.Is(err, fs.ErrNotExist) {
		return launcher.Usage(address + ": no such folder")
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
			state = "whole"
		}
		fmt.Fprintf(t, "%d\t%s\t%s\t%s\t%s\t%s\t%s\n", e.Step, orDash(e.Epoch), inBytes(e.Bytes), orDash(e.Ranks), cmp.Or(e.Run, "-"), age(now.Sub(e.Created)), state)
	}
	return t.Flush()
}

// inBytes is a size with three digits.
func inBytes(n int64) string {
	x, units := float64(n), []string{"B", "kB", "MB", "GB", "TB"}
	for x >= 1000 && len(units) > 1 {
		x, units = x/1000, units[1:]
	}
	return fmt.Sprintf("%.3g %s", x, units[0])
}

// age is a duration in its largest unit.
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

// every is the value of --checkpoint-every: a number of steps, or a time.
type every struct {
	c   *control.Checkpointing
	set *bool
}

var errEvery = errors.New("want a number of steps, such as 500, or a time, such as 5m")

func (e every) Set(text string) error {
	*e.set = true
	if steps, err := strconv.Atoi(text); err == nil {
		e.c.Every, e.c.Interval = steps, 0
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return errEvery
	}
	e.c.Every, e.c.Interval = 0, d
	return nil
}

func (e every) String() string {
	if e.c == nil {
		return ""
	}
	if e.c.Interval > 0 {
		return e.c.Interval.String()
	}
	return strconv.Itoa(e.c.Every)
}

func (every) Type() string { return "STEPS|TIME" }

// resumption is the value of --resume, which needs none: a run, by its own name or a job's.
type resumption struct{ c *control.Checkpointing }

func (r resumption) Set(text string) error {
	if on, err := strconv.ParseBool(text); err == nil {
		r.c.Resume, r.c.Run = on, ""
		return nil
	}
	if text == "" {
		return errors.New("want a run, as gorun checkpoints lists them, or --resume alone for the latest")
	}
	r.c.Resume, r.c.Run = true, text
	return nil
}

func (r resumption) String() string {
	if r.c == nil {
		return ""
	}
	return r.c.Run
}

// Type has the help show a flag that needs no value.
func (resumption) Type() string { return "bool" }
