package bundlecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/promotion"
	"github.com/gorun-ml/gorun/serving/registry"
)

func historyCommand(env *cli.Env) *cobra.Command {
	var key string
	var plain, asJSON bool
	cmd := &cobra.Command{
		Use: "history [--json] HOST/NAME[:ALIAS]", Short: "Show the promotion history of a model's aliases", DisableFlagsInUseLine: true,
		Long: `List the promotions of each alias: who made them, when and why, the old and new
versions, and the test results. The exit status is 76 if a history forks, a
record is missing or untrusted, or a tag was moved without a record.`,
		Example: "  gorun bundle history --key release.pub registry.example.com/digits",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle history: expected one repository; usage: gorun bundle history HOST/NAME")
			}
			keys, err := modelarg.TrustedKeys(key)
			if err != nil {
				return cli.Refuse("bundle history", err)
			}
			from, err := registry.OpenAll(args[0], modelarg.PlainHTTP(cmd, plain))
			if err == nil && from.Reference() != "" {
				err = promotion.CheckAlias(from.Reference())
			}
			if err != nil {
				return cli.Refuse("bundle history", err)
			}
			var chains []promotion.Chain
			err = modelarg.Transfer(env, cmd, "bundle history", func(ctx context.Context) (err error) {
				if chains, err = promotion.History(ctx, from, keys); err != nil {
					return err
				}
				if asJSON {
					return writeIndentedJSON(cmd.OutOrStdout(), chains)
				}
				return showHistory(cmd.OutOrStdout(), args[0], chains, key != "")
			})
			if at := slices.IndexFunc(chains, func(c promotion.Chain) bool { return len(c.Faults) > 0 }); err == nil && at >= 0 {
				return &launcher.Refusal{Status: control.StatusDisagree, Text: fmt.Sprintf("bundle history: %s: %s", chains[at].Alias, chains[at].Faults[0])}
			}
			return err
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "require each record to be signed by a public key in `FILE` (PEM)")
	cmd.Flags().BoolVar(&plain, "plain-http", false, "use HTTP without TLS (default: only for registries on this machine)")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

func showHistory(w io.Writer, name string, chains []promotion.Chain, checked bool) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	if len(chains) == 0 {
		fmt.Fprintf(t, "%s has no promotions\n", name)
	}
	for i, c := range chains {
		if i > 0 {
			fmt.Fprintln(t)
		}
		fmt.Fprintf(t, "%s\twhen\twho\tfrom\tto\tmeasured\tsigned\treason\n", c.Alias)
		for _, e := range c.Records {
			number, from := strconv.Itoa(e.Number), "-"
			if e.State != promotion.Done {
				number += " " + string(e.State)
			}
			if e.From != nil {
				from = e.From.String()
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%v\t%s\t%s\t%s\n", number, e.When.Format(time.RFC3339), escapeCell(e.Who), escapeCell(from), e.To,
				escapeCell(formatTestResult(e)), signerOf(e, checked), escapeCell(cmp.Or(e.Reason, "-")))
		}
		for _, fault := range c.Faults {
			fmt.Fprintf(t, "fault: %s\n", fault)
		}
	}
	return t.Flush()
}

// formatTestResult formats a promotion's result on the whole test set, for the table of gorun bundle history. It
// returns "rollback" if the promotion had no test.
func formatTestResult(e *promotion.Entry) string {
	if e.Measured == nil || len(e.Measured.Figures) == 0 {
		return "rollback"
	}
	all := e.Measured.Figures[0]
	text := fmt.Sprintf("%s %s", e.Measured.Metric, promotion.Number(all.New))
	if all.Old != nil {
		text += " against " + promotion.Number(*all.Old)
	}
	text += fmt.Sprintf(" on %d rows", all.Rows)
	if groups := len(e.Measured.Figures) - 1; groups > 0 {
		text += fmt.Sprintf(", groups: %d", groups)
	}
	return text
}

func signerOf(e *promotion.Entry, checked bool) string {
	switch {
	case e.Trusted:
		return fmt.Sprintf("%.16s", e.Key)
	case !e.Signed:
		return "no"
	case checked:
		return "not trusted"
	}
	return "not checked"
}

// escapeCell quotes untrusted text if it contains characters that could break a table or control a terminal.
func escapeCell(text string) string {
	if strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}
