package bundlecmd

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
	"github.com/gorun-ml/gorun/serving/signature"
)

// statusGate is the exit status of gorun bundle promote when the model version fails its quality checks (the
// promotion gate). It lets scripts distinguish that case from bad input.
const statusGate = 65

// promoteFlags holds the flags of gorun bundle promote.
type promoteFlags struct {
	set                   evaluate.Set
	gate                  promotion.Gate
	minAccuracy, maxError float64
	minAUC, maxLogLoss    float64
	tolerance             float64
	engine                modelarg.Engine
	key, trust            string
	by, reason            string
	plain, json           bool
}

func promoteCommand(env *cli.Env) *cobra.Command {
	var p promoteFlags
	cmd := &cobra.Command{
		Use:   "promote HOST/NAME:VERSION ALIAS {--test FILE|--reason TEXT}",
		Short: "Point an alias at a model version that passes a test", DisableFlagsInUseLine: true,
		Long: `Evaluate the newest version in a pushed bundle against the version that ALIAS
points to. If it passes, on the whole test set and in each group, record the
promotion and move the tag ALIAS. Otherwise the exit status is 65. Rolling back
to a version that ALIAS pointed to before requires --reason and no test.`,
		Example: "  gorun bundle promote registry.example.com/digits:5 champion --test test.npy --labels y.npy --min-accuracy 0.97 --key release.key\n" +
			"  gorun bundle promote registry.example.com/digits:4 champion --reason drift --key release.key",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle promote: expected a version and an alias; usage: gorun bundle promote HOST/NAME:VERSION ALIAS --test FILE")
			}
			q, err := p.request(cmd, args[0], args[1])
			if err != nil {
				return cli.Refuse("bundle promote", err)
			}
			status := 0
			err = modelarg.Transfer(env, cmd, "bundle promote", func(ctx context.Context) error {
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
	f.StringVar(&p.set.Test, "test", "", "read the test set from `FILE`, in any format that gorun predict reads")
	f.StringSliceVar(&p.set.Columns, "columns", nil, "`NAMES` of the table columns to feed to the model, in input order")
	f.StringVar(&p.set.Labels, "labels", "", "read the test set's labels from `FILE` (default: a column of --test)")
	f.StringVar(&p.set.LabelColumn, "label-column", "", "`NAME` of the label column (default: the file's only column, or the model's target)")
	f.Float64Var(&p.minAccuracy, "min-accuracy", 0, "require a classifier's accuracy to be at least `SHARE`")
	f.Float64Var(&p.minAUC, "min-auc", 0, "require a classifier's ROC AUC to be at least `AUC`")
	f.Float64Var(&p.maxLogLoss, "max-log-loss", 0, "require a classifier's log loss to be at most `LOSS`")
	f.Float64Var(&p.maxError, "max-error", 0, "require a regression model's RMSE to be at most `ERROR`")
	f.Float64Var(&p.gate.Margin, "margin", 0, "require beating the alias's current version by `X`; a negative X allows a worse result (default 0)")
	f.StringVar((*string)(&p.gate.Metric), "metric", "", "`METRIC` for --margin: accuracy, auc or log_loss (default: accuracy; rmse for regression)")
	f.Float64Var(&p.tolerance, "tolerance", promotion.DefaultTolerance, "allow a classifier's other two metrics to get worse by `X`")
	f.StringArrayVar(&p.set.Groups, "group", nil, "also require passing in each group of rows, defined by a `COLUMN` of --test or a one-column file")
	f.Float64Var(&p.gate.GroupMargin, "group-margin", 0, "use margin `X` within groups (default: --margin)")
	f.IntVar(&p.gate.MinGroup, "min-group", 30, "ignore groups with fewer than `ROWS` rows, and reject a smaller test set")
	f.StringVar(&p.reason, "reason", "", "record `TEXT` as the reason for the promotion")
	f.StringVar(&p.by, "by", "", "record `NAME` as the author of the promotion (default: user@host)")
	f.StringVar(&p.key, "key", "", "sign the record with the private key in `FILE`; the bundle must be signed too")
	f.StringVar(&p.trust, "trust", "", "also trust the public keys in `FILE` for the bundle and earlier records")
	f.BoolVar(&p.plain, "plain-http", false, "use HTTP without TLS (default: only for registries on this machine)")
	p.engine.AddFlag(f)
	f.BoolVar(&p.json, "json", false, "print JSON")
	return cmd
}

// request converts the flags to a promotion request.
func (p *promoteFlags) request(cmd *cobra.Command, version, alias string) (q promotion.Request, err error) {
	given := cmd.Flags().Changed
	q = promotion.Request{Alias: alias, Who: cmp.Or(p.by, defaultAuthor()), Reason: p.reason, Gate: p.gate}
	if q.Version, err = registry.Open(version, modelarg.PlainHTTP(cmd, p.plain)); err != nil {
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
		for _, name := range []string{
			"columns", "labels", "label-column", "min-accuracy", "min-auc", "max-log-loss", "max-error",
			"margin", "metric", "tolerance", "group", "group-margin", "min-group",
		} {
			if given(name) {
				return q, fmt.Errorf("--%s requires a test set; add --test FILE", name)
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
	p.set.Open, err = p.engine.Opener(launcher.Processors())
	return q, err
}

// defaultAuthor returns user@host, the default author of a promotion record. It falls back to the numeric user ID, and
// omits an unknown host name.
func defaultAuthor() string {
	name := strconv.Itoa(os.Getuid())
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return name
}

func (p *promoteFlags) show(w io.Writer, q promotion.Request, o *promotion.Outcome) error {
	if p.json {
		return writeIndentedJSON(w, o)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if o.Measured != nil && !o.Already {
		showMetrics(t, &o.Record)
	}
	switch alias := q.Version.At(q.Alias); {
	case o.PutBack:
		fmt.Fprintf(t, "%v did not match record %d: the tag was restored to %v, without a test\n", alias, o.Number, o.To)
	case o.Already:
		fmt.Fprintf(t, "%v is %v, already recorded in record %d: nothing was tested\n", alias, o.To, o.Number)
	case o.Digest != "" && q.Key == nil:
		fmt.Fprintf(t, "%v is %v: record %d, not signed\n", alias, o.To, o.Number)
	case o.Digest != "":
		fmt.Fprintf(t, "%v is %v: record %d, signed\n", alias, o.To, o.Number)
	}
	return t.Flush()
}

func showMetrics(t io.Writer, r *promotion.Record) {
	for _, f := range slices.Concat(r.Measured.Figures, r.Measured.Others) {
		if f.Group == "" { // each metric starts with its result over all rows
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
		fmt.Fprintf(t, "%s\t%d\t%s\t%s\t%s\n", escapeCell(cmp.Or(f.Group, "all")), f.Rows, promotion.Number(f.New), old, verdict)
	}
}
