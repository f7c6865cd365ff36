//go:build !train

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"slices"
	"strconv"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// statusGate is the status of a version that is not good enough, which scripts tell from bad input.
const statusGate = 65

// promoting is the flags of gorun bundle promote.
type promoting struct {
	set                   evaluate.Set
	gate                  promotion.Gate
	minAccuracy, maxError float64
	minAUC, maxLogLoss    float64
	tolerance             float64
	engine                choice
	key, trust            string
	by, reason            string
	plain, json           bool
}

func (c *command) promoteCommand() *cobra.Command {
	var p promoting
	cmd := &cobra.Command{
		Use: "promote HOST/NAME:VERSION ALIAS {--test FILE|--reason TEXT}", Short: "Move an alias to a version that passes a test", DisableFlagsInUseLine: true,
		Long: "Test the newest version of a pushed bundle beside the one that ALIAS stands for. If it passes,\n" +
			"on all rows and in each group, record that and move the tag ALIAS. If not, the status is 65.\n" +
			"Going back to what ALIAS has stood for before needs --reason and no test.",
		Example: "  gorun bundle promote registry.example.com/digits:5 champion --test test.npy --labels y.npy --min-accuracy 0.97 --key release.key\n" +
			"  gorun bundle promote registry.example.com/digits:4 champion --reason drift --key release.key",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle promote: what, to which alias? gorun bundle promote HOST/NAME:VERSION ALIAS --test FILE")
			}
			q, err := p.request(cmd, args[0], args[1])
			if err != nil {
				return refused("bundle promote", err)
			}
			status := 0
			err = c.untilSignalled(cmd, "bundle promote", func(ctx context.Context) error {
				done, err := promotion.Promote(ctx, q)
				switch {
				case errors.Is(err, promotion.ErrGate):
					status = statusGate
					return cmp.Or(p.show(cmd.OutOrStdout(), q, done), err)
				case errors.Is(err, promotion.ErrLost):
					status = control.StatusTemporary
				case err == nil:
					return p.show(cmd.OutOrStdout(), q, done)
				}
				return err
			})
			if refusal := (*launcher.Refusal)(nil); errors.As(err, &refusal) {
				refusal.Status = cmp.Or(status, refusal.Status)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&p.set.Test, "test", "", "rows to test with, in `FILE`, as gorun predict reads them")
	f.StringSliceVar(&p.set.Columns, "columns", nil, "`NAMES` of a table's columns that go to the model, in its order")
	f.StringVar(&p.set.Labels, "labels", "", "the right answers of those rows, in `FILE` (default: a column of --test)")
	f.StringVar(&p.set.LabelColumn, "label-column", "", "`NAME` of the labels' column (default: the file's only one, or a table's target)")
	f.Float64Var(&p.minAccuracy, "min-accuracy", 0, "the `SHARE` of rows that a classifier must answer right")
	f.Float64Var(&p.minAUC, "min-auc", 0, "the least `AUC` of a classifier")
	f.Float64Var(&p.maxLogLoss, "max-log-loss", 0, "the largest log `LOSS` of a classifier")
	f.Float64Var(&p.maxError, "max-error", 0, "the largest root mean squared `ERROR` of a regression")
	f.Float64Var(&p.gate.Margin, "margin", 0, "it must beat the alias's version by `X` (default: be as good); below 0 it may be worse")
	f.StringVar((*string)(&p.gate.Metric), "metric", "", "the `METRIC` of --margin: accuracy, auc or log_loss (default: accuracy, or a regression's rmse)")
	f.Float64Var(&p.tolerance, "tolerance", promotion.DefaultTolerance, "a classifier's other two metrics may be worse by `X`")
	f.StringArrayVar(&p.set.Groups, "group", nil, "it must also pass in each group of rows, by a `COLUMN` of --test or a file with one column")
	f.Float64Var(&p.gate.GroupMargin, "group-margin", 0, "the margin `X` in groups (default: --margin)")
	f.IntVar(&p.gate.MinGroup, "min-group", 30, "a group with fewer `ROWS` decides nothing, and a test with fewer is refused")
	f.StringVar(&p.reason, "reason", "", "why, as `TEXT` for the record")
	f.StringVar(&p.by, "by", "", "who promotes, as `NAME` for the record (default: user@host)")
	f.StringVar(&p.key, "key", "", "sign the record with the private key in `FILE`; the bundle must be signed too")
	f.StringVar(&p.trust, "trust", "", "public keys in `FILE` of others who may have signed the bundle or earlier records")
	f.BoolVar(&p.plain, "plain-http", false, "speak HTTP without TLS (default: with registries on this machine)")
	p.engine.flag(f)
	f.BoolVar(&p.json, "json", false, "for machines")
	return cmd
}

// request is what the flags mean.
func (p *promoting) request(cmd *cobra.Command, version, alias string) (q promotion.Request, err error) {
	given := cmd.Flags().Changed
	q = promotion.Request{Alias: alias, Who: cmp.Or(p.by, promoter()), Reason: p.reason, Gate: p.gate}
	if q.Version, err = registry.Open(version, plainly(cmd, p.plain)); err != nil {
		return q, err
	}
	if p.key != "" {
		if q.Key, err = signature.ReadPrivate(p.key); err != nil {
			return q, fmt.Errorf("--key: %w", err)
		}
	}
	if p.trust != "" {
		if q.Trusted, err = signature.ReadPublic(p.trust); err != nil {
			return q, fmt.Errorf("--trust: %w", err)
		}
	}
	if p.set.Test == "" {
		for _, name := range []string{"columns", "labels", "label-column", "min-accuracy", "min-auc", "max-log-loss", "max-error", "margin", "metric", "tolerance", "group", "group-margin", "min-group"} {
			if given(name) {
				return q, fmt.Errorf("--%s needs rows to test with: give --test FILE", name)
			}
		}
		return q, nil
	}
	optional := func(name string, value *float64) *float64 {
		if !given(name) {
			return nil
		}
		return value
	}
	q.Gate.MinAccuracy, q.Gate.MaxError = optional("min-accuracy", &p.minAccuracy), optional("max-error", &p.maxError)
	q.Gate.MinAUC, q.Gate.MaxLogLoss = optional("min-auc", &p.minAUC), optional("max-log-loss", &p.maxLogLoss)
	q.Gate.Tolerance = optional("tolerance", &p.tolerance)
	if !given("group-margin") {
		q.Gate.GroupMargin = q.Gate.Margin
	}
	if !p.json {
		q.Doing = func(step string) { fmt.Fprintln(cmd.OutOrStdout(), step) }
	}
	q.Warn = func(text string) { fmt.Fprintln(cmd.ErrOrStderr(), "gorun: warning:", text) }
	q.Test = &p.set
	p.set.Open, err = p.engine.opener(1)
	return q, err
}

// promoter is user@host, as far as this machine knows them.
func promoter() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}

func (p *promoting) show(w io.Writer, q promotion.Request, o *promotion.Outcome) error {
	if p.json {
		return indented(w, o)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if o.Measured != nil && !o.Already {
		showFigures(t, &o.Record)
	}
	switch alias := q.Version.At(q.Alias); {
	case o.PutBack:
		fmt.Fprintf(t, "%v was not where record %d says: the tag was put back to %v, without a test\n", alias, o.Number, o.To)
	case o.Already:
		fmt.Fprintf(t, "%v is %v, as record %d says already: nothing was tested\n", alias, o.To, o.Number)
	case o.Digest != "" && q.Key == nil:
		fmt.Fprintf(t, "%v is %v: record %d, not signed\n", alias, o.To, o.Number)
	case o.Digest != "":
		fmt.Fprintf(t, "%v is %v: record %d, signed\n", alias, o.To, o.Number)
	}
	return t.Flush()
}

func showFigures(t io.Writer, r *promotion.Record) {
	for _, f := range slices.Concat(r.Measured.Figures, r.Measured.Others) {
		if f.Group == "" { // each metric begins with all rows
			fmt.Fprintf(t, "%s\trows\tversion %d\t%s\n", cmp.Or(f.Metric, r.Measured.Metric), r.To.Version, r.Alias)
		}
		old := "-"
		if f.Old != nil {
			old = promotion.Number(*f.Old)
		}
		verdict := cmp.Or(f.Fails, "passes")
		if f.Small {
			verdict = fmt.Sprintf("too small to decide: under %d rows", r.Measured.Gate.MinGroup)
		}
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\n", inCell(cmp.Or(f.Group, "all")), f.Rows, promotion.Number(f.New), old, verdict)
	}
}
