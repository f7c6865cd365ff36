package bundlecmd

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/audit"
)

func auditCommand() *cobra.Command {
	var head string
	var asJSON bool
	cmd := &cobra.Command{
		Use: "audit [--head SUM] FILE", Short: "Verify a model server's audit log", DisableFlagsInUseLine: true,
		Long: `Verify the hash chain that gorun serve --audit writes, and report the first line
that was modified, removed or moved. The command prints the chain's head, the
checksum of its last line. Store it elsewhere and pass it to --head later, to
also detect a log that was truncated or rewritten.`,
		Example: "  gorun bundle audit audit.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle audit: expected one file; usage: gorun bundle audit FILE")
			}
			if cmd.Flags().Changed("head") && head == "" { // for example, an unset variable in a script
				return launcher.Usage("bundle audit: --head is empty: want the head that an earlier check printed")
			}
			file, err := os.Open(args[0])
			if err != nil {
				return cli.Refuse("bundle audit", err)
			}
			defer file.Close()
			r, err := audit.Verify(file, head)
			if err != nil {
				return cli.Refuse("bundle audit", fmt.Errorf("%s: %w", args[0], err))
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(r)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", args[0], intactLogSummary(r))
			return err
		},
	}
	cmd.Flags().StringVar(&head, "head", "", "require a line with checksum `SUM`, the head printed by an earlier check")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// intactLogSummary returns the summary that gorun bundle audit prints for an audit log whose hash chain is intact.
func intactLogSummary(r audit.Report) string {
	text := "has no complete line"
	if r.Lines > 0 {
		text = fmt.Sprintf("is unbroken up to line %d, head %s", r.Lines, r.Sum)
	}
	if r.Known > 0 {
		text += fmt.Sprintf("\nthe earlier head matches line %d", r.Known)
	}
	if r.Torn {
		text += "\nan incomplete line follows, from a crash or a write in progress"
	}
	return text
}
