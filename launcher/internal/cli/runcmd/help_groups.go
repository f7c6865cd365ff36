package runcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A helpGroup is a section of the help: the commands or flags for one task, in the order in which they are shown.
type helpGroup struct {
	title string
	names []string
}

// commandGroups lists every top-level command once, with the core tasks first.
var commandGroups = []helpGroup{
	{"Monitor and control jobs", []string{"ps", "logs", "attach", "stop", "resize", "explain", "events", "checkpoints"}},
	{"Run on clusters", []string{"doctor", "agent", "hosts", "drain", "image", "kube", "node"}},
	{"Measure performance", []string{"bench", "plan", "trace", "topology"}},
	{"Export and serve models", []string{"export", "serve", "predict", "generate", "bundle"}},
	{"Run experiments", []string{"runs", "compare", "sweep", "learn"}},
	{"Other commands", []string{"version", "completion"}},
}

// flagGroups lists every flag of the root command once, with the core tasks first.
var flagGroups = []helpGroup{
	{"Launch flags", []string{"np", "gang", "module", "max-steps", "stop-after", "oversubscribe"}},
	{"Host flags", []string{"host", "hostfile", "ssh", "env", "file", "only", "spread"}},
	{"Checkpoint flags", []string{"checkpoint", "checkpoint-every", "checkpoint-keep", "checkpoint-keep-for", "resume"}},
	{"Fault tolerance flags", []string{
		"restarts", "spares", "stall", "host-timeout", "start-timeout", "grace", "evict-slow", "on-nan", "verify-every",
	}},
	{"Elastic training flags", []string{"min-np", "max-np", "elastic-timeout", "discovery-script", "spot"}},
	{"Output flags", []string{"quiet", "output", "metrics", "verdict", "flight", "log-format", "log-level"}},
	{"Monitoring flags", []string{"listen", "token-file", "tensorboard", "histograms", "no-mlflow", "notify"}},
	{"Compute flags", []string{"device", "require-gpu", "threads", "scale-batch", "deterministic", "profile"}},
	{"Communication flags", []string{"nic", "bind", "encrypt", "transport", "algorithm", "backend"}},
	{"Agent cluster flags", []string{"join", "key", "on", "wait", "detach"}},
	{"torchrun flags", []string{
		"nproc-per-node", "nnodes", "node-rank", "master-addr", "master-port", "rdzv-endpoint", "rdzv-id", "role",
	}},
	{"Other flags", []string{"help", "help-all", "version"}},
}

// formatCommands returns the subcommands of cmd with their summaries, by group.
func formatCommands(cmd *cobra.Command) string {
	lines := map[string]string{}
	for _, sub := range cmd.Commands() {
		lines[sub.Name()] = fmt.Sprintf("  %-12s %s\n", sub.Name(), sub.Short)
	}
	return formatGroups(commandGroups, lines)
}

// formatFlags returns the usage of all flags, including hidden ones, by group.
func formatFlags(flags *pflag.FlagSet) string {
	lines := map[string]string{}
	flags.VisitAll(func(f *pflag.Flag) {
		shown := *f
		shown.Hidden = false
		var single pflag.FlagSet // only a FlagSet can format a flag's argument and default
		single.AddFlag(&shown)
		name, usage, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
		if f.Shorthand == "" {
			name = "    " + name
		}
		lines[f.Name] = fmt.Sprintf("  %-31s   %s\n", name, strings.TrimSpace(usage))
	})
	return formatGroups(flagGroups, lines)
}

// formatGroups arranges lines, which are keyed by name, under the titles of their groups. It omits empty groups, since
// gorun node has no subcommands and only some of the flags.
func formatGroups(groups []helpGroup, lines map[string]string) string {
	var text strings.Builder
	for _, group := range groups {
		var body strings.Builder
		for _, name := range group.names {
			body.WriteString(lines[name])
		}
		if body.Len() > 0 {
			fmt.Fprintf(&text, "\n%s:\n%s", group.title, body.String())
		}
	}
	return text.String()
}
