//go:build !train

package main

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/audit"
)

func auditCommand() *cobra.Command {
	var head string
	var asJSON bool
	cmd := &cobra.Command{
		Use: "audit [--head SUM] FILE", Short: "Check the audit log of a server", DisableFlagsInUseLine: true,
		Long: "Check the chain that gorun serve --audit writes. The first line that was changed, dropped or\n" +
			"moved is named. Keep the head that is printed elsewhere: with --head, a later check also\n" +
			"finds a log that was cut short or written anew.",
		Example: "  gorun bundle audit audit.jsonl",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return launcher.Usage("bundle audit: which file? gorun bundle audit FILE")
			}
			if cmd.Flags().Changed("head") && head == "" { // as a script's unset variable gives it
				return launcher.Usage("bundle audit: --head is empty: want the head that an earlier check printed")
			}
			file, err := os.Open(args[0])
			if err != nil {
				return refused("bundle audit", err)
			}
			defer file.Close()
			r, err := audit.Verify(file, head)
			if err != nil {
				return refused("bundle audit", fmt.Errorf("%s: %w", args[0], err))
			}
			if asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(r)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s %s\n", args[0], soundLog(r))
			return err
		},
	}
	cmd.Flags().StringVar(&head, "head", "", "a line must have `SUM`, the head of an earlier check")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}

// soundLog describes a chain that has no fault.
func soundLog(r audit.Report) string {
	text := "has no whole line"
	if r.Lines > 0 {
		text = fmt.Sprintf("is unbroken up to line %d, head %s", r.Lines, r.Sum)
	}
	if r.Known > 0 {
		text += fmt.Sprintf("\nthe earlier head is that of line %d", r.Known)
	}
	if r.Torn {
		text += "\nan unfinished line follows, from a crash or a write under way"
	}
	return text
}
