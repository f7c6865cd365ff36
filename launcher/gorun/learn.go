//go:build !train

package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// The flags of a job that gorun learn takes: those that its help shows, and the others.
var (
	shownOfLearning  = []string{"np", "host", "checkpoint", "resume", "metrics", "quiet"}
	hiddenOfLearning = []string{
		"hostfile", "discovery-script", "join", "key", "on", "wait", "spread", "ssh", "nic", "bind", "env", "oversubscribe",
		"min-np", "max-np", "elastic-timeout", "spares", "restarts", "spot", "stall", "evict-slow", "start-timeout", "grace",
		"checkpoint-every", "checkpoint-keep", "checkpoint-keep-for", "transport", "encrypt", "verdict", "flight",
		"listen", "token-file", "notify", "tensorboard", "no-mlflow", "log-format", "log-level", "max-steps",
	}
)

// learnCommand shares the flags of its jobs with ofJobs.
func (c *command) learnCommand(ofJobs *pflag.FlagSet) *cobra.Command {
	var names []string
	long := "Learn a model from the rows of CSV, Parquet, libsvm or NPY files, and add it to\n" +
		"BUNDLE, for gorun predict and gorun serve. It is the same on any number of\n" +
		"ranks, and after faults. gorun learn KIND --help has the flags of each KIND:\n"
	cmd := &cobra.Command{
		Use: "learn KIND FILE... -o BUNDLE [flags]", Short: "Learn trees, linear models, clusters and more from a table", Example: kinds[0].example,
		Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true, FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // they are the kind's
		RunE: func(_ *cobra.Command, args []string) error {
			line := "learn: what? type gorun learn {" + strings.Join(names, "|") + "} FILE... -o BUNDLE"
			if len(args) > 0 {
				if name := near.Nearest(args[0], names, 2); name != "" {
					line = fmt.Sprintf("learn %s: there is no such kind: type gorun learn %s", args[0], name)
				}
			}
			return launcher.Usage(line)
		},
	}
	for _, k := range kinds {
		names, long = append(names, k.name), long+fmt.Sprintf("\n  %-12s%s", k.name, k.short)
		cmd.AddCommand(c.kindCommand(k, ofJobs))
	}
	cmd.Long = long
	return cmd
}

func (c *command) kindCommand(k kind, ofJobs *pflag.FlagSet) *cobra.Command {
	l := newLesson(k)
	cmd := &cobra.Command{
		Use: k.name + " FILE... -o BUNDLE [flags]", Short: k.short, Example: k.example, Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: k.short + ". FILE is CSV, Parquet, libsvm or NPY,\n" +
			"a folder or a pattern. It also takes a job's flags for hosts, faults and views,\n" +
			"such as --min-np, --verdict and --listen: see gorun --help-all.",
		RunE: func(cmd *cobra.Command, args []string) error {
			l.files = args
			return c.learn(cmd, l)
		},
	}
	cmd.SetFlagErrorFunc(refusedLearnFlag)
	f := cmd.Flags()
	f.SortFlags = false
	f.AddFlagSet(l.flags)
	for _, name := range slices.Concat(shownOfLearning, hiddenOfLearning) {
		shared := *ofJobs.Lookup(name)
		shared.Hidden = slices.Contains(hiddenOfLearning, name)
		if name == "np" {
			shared.Usage = "ranks; also -np `N` (default: by the table's size)"
		}
		f.AddFlag(&shared)
	}
	return cmd
}

// learn refuses what it can, and then has ranks of this very program learn the lesson.
func (c *command) learn(cmd *cobra.Command, l *lesson) error {
	name, o := "learn "+l.name, &c.options
	if err := l.check(); err != nil {
		return refused(name, err)
	}
	if err := c.hosts(cmd); err != nil || c.waits {
		return err
	}
	self, err := itself()
	if err != nil {
		return refused(name, err)
	}
	if o.NP, err = c.np(cmd); err != nil {
		return err
	}
	var told []string // to ranks, beside the lesson
	switch {
	case len(o.Hosts) == 0: // other hosts may have other files
		err = c.learnHere(cmd, l)
	case !store.IsAddress(l.output): // on a host without this folder, ranks run in one that goes with the job
		l.output, err = filepath.Abs(location.Path(l.output))
		told = append(told, "--elsewhere")
	}
	if err != nil {
		return refused(name, err)
	}
	if o.Quiet {
		told = append(told, "--quiet")
	}
	if err := c.yields(o.NP); err != nil {
		return err
	}
	if err := checkArchive(cmd.Context(), o.Checkpoint, len(o.Hosts) == 0); err != nil {
		return err
	}
	o.Program, o.Own, o.Learns = self, true, true
	o.MemoryAdvice = "raise the limit, or " + l.smaller
	o.Forward = append([]string{"GOTRACEBACK=none"}, o.Forward...) // no dump if memory runs out; ranks turn other tracebacks on again
	o.Args = slices.Concat([]string{learnName, l.name}, l.arguments(), told, []string{"--"}, l.files)
	o.RestartsSet, o.StallSet = cmd.Flags().Changed("restarts"), cmd.Flags().Changed("stall")
	o.Command = os.Args[1:]
	o.ProgramAt = cmp.Or(slices.Index(o.Command, "--")+1, len(o.Command)) // where --resume can be put
	return c.launch()
}

// learnHere checks this host's files, and gives a small table few ranks.
func (c *command) learnHere(cmd *cobra.Command, l *lesson) error {
	bytes, err := sizeOf(l.files)
	if err != nil {
		return err
	}
	if file, _ := l.validation(); file != "" {
		if _, err := sizeOf([]string{file}); err != nil {
			return fmt.Errorf("--validate %w", err)
		}
	}
	if err := bundle.CheckWritable(l.output); err != nil || cmd.Flags().Changed("np") {
		return err
	}
	log, err := c.logger()
	if err != nil {
		return err
	}
	o := &c.options
	most := min(o.NP, cmp.Or(o.MaxNP, o.NP))
	if o.NP = ranksFor(bytes, o.MinNP, most); o.NP < most && !o.Quiet {
		log.Info().Msgf("the table is small, and gets %s: -np N asks for more, which learn the same model", words.Plural(o.NP, "rank"))
	}
	return nil
}
