// Package learncmd implements gorun learn, which trains classical models on tables. The command launches a job whose
// ranks run the gorun executable itself.
package learncmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Commands returns gorun learn and the hidden command that its ranks run.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{learnCommand(env), learnRankCommand()}
}

// The job flags that gorun learn accepts, split by whether its help shows them.
var (
	shownLearnFlags  = []string{"np", "host", "checkpoint", "resume", "metrics", "quiet"}
	hiddenLearnFlags = []string{
		"hostfile", "discovery-script", "join", "key", "on", "wait", "spread", "ssh", "nic", "bind", "env", "oversubscribe",
		"min-np", "max-np", "elastic-timeout", "spares", "restarts", "spot", "stall", "host-timeout", "evict-slow", "start-timeout", "grace",
		"checkpoint-every", "checkpoint-keep", "checkpoint-keep-for", "transport", "encrypt", "verdict", "flight",
		"listen", "token-file", "notify", "tensorboard", "no-mlflow", "log-format", "log-level", "max-steps", "threads",
	}
)

// learnCommand returns the gorun learn command. It accepts some of the job flags.
func learnCommand(env *cli.Env) *cobra.Command {
	var names []string
	long := `Train a classical model on CSV, JSON Lines, Parquet, xlsx, libsvm or NPY files,
and add it to BUNDLE for gorun predict and gorun serve. The result does not
depend on the number of ranks or on failures. gorun learn KIND --help lists
each KIND's flags.
`
	cmd := &cobra.Command{
		Use: "learn KIND FILE... -o BUNDLE [flags]", Short: "Train boosted trees, linear models and more on tabular data",
		Example: kinds[0].example,
		// Unknown flags belong to the KIND subcommand.
		Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true, FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(_ *cobra.Command, args []string) error {
			line := "learn: missing model kind; usage: gorun learn {" + strings.Join(names, "|") + "} FILE... -o BUNDLE"
			if len(args) > 0 {
				if name := near.Nearest(args[0], names, 2); name != "" {
					line = fmt.Sprintf("learn %s: unknown model kind; did you mean gorun learn %s?", args[0], name)
				}
			}
			return launcher.Usage(line)
		},
	}
	for _, k := range kinds {
		names, long = append(names, k.name), long+fmt.Sprintf("\n  %-12s%s", k.name, k.short)
		cmd.AddCommand(kindCommand(env, k))
	}
	cmd.Long = long
	return cmd
}

func kindCommand(env *cli.Env, k kind) *cobra.Command {
	l := newLearnOptions(k)
	cmd := &cobra.Command{
		Use: k.name + " FILE... -o BUNDLE [flags]", Short: k.short, Example: k.example, Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: k.short + `.
FILE is a CSV, JSON Lines, Parquet, xlsx, libsvm or NPY file, a directory or a
glob pattern. Job flags for hosts, fault tolerance and monitoring also apply,
such as --min-np, --verdict and --listen: see gorun --help-all.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			l.files = args
			return runLearn(env, cmd, l)
		},
	}
	cmd.SetFlagErrorFunc(refusedLearnFlag)
	f := cmd.Flags()
	f.SortFlags = false
	f.AddFlagSet(l.flags)
	for _, name := range slices.Concat(shownLearnFlags, hiddenLearnFlags) {
		shared := *env.JobFlags.Lookup(name)
		shared.Hidden = slices.Contains(hiddenLearnFlags, name)
		if name == "np" {
			shared.Usage = "run `N` ranks; also -np (default: by data size)"
		}
		f.AddFlag(&shared)
	}
	return cmd
}

// runLearn validates the options and launches a job whose ranks run this executable to train the model.
func runLearn(env *cli.Env, cmd *cobra.Command, l *learnOptions) error {
	name, o := "learn "+l.name, &env.Options
	if err := l.check(); err != nil {
		return cli.Refuse(name, err)
	}
	selector := hostsel.New(env)
	if err := selector.Select(cmd); err != nil || selector.Idle() {
		return err
	}
	self, err := cli.Executable()
	if err != nil {
		return cli.Refuse(name, err)
	}
	if o.NP, err = env.NumRanks(cmd); err != nil {
		return err
	}
	var extraArgs []string // extra arguments for the ranks
	switch {
	case len(o.Hosts) == 0: // check files only for a local job, since other hosts may have different ones
		err = prepareLocalJob(env, cmd, l)
	case !store.IsAddress(l.output): // on a host that lacks this directory, ranks run in a temporary one
		l.output, err = filepath.Abs(location.Path(l.output))
		extraArgs = append(extraArgs, "--elsewhere")
	}
	if err != nil {
		return cli.Refuse(name, err)
	}
	if o.Quiet {
		extraArgs = append(extraArgs, "--quiet")
	}
	if err := selector.CheckReserved(o.NP); err != nil {
		return err
	}
	if err := cli.CheckCheckpointDir(cmd.Context(), o.Checkpoint, len(o.Hosts) == 0); err != nil {
		return err
	}
	o.Program, o.Own, o.Learns = self, true, true
	o.MemoryAdvice = "raise the limit, or " + l.memoryAdvice
	o.Forward = append([]string{"GOTRACEBACK=none"}, o.Forward...) // no stack dump on out-of-memory; the ranks re-enable other tracebacks
	o.Args = slices.Concat([]string{learnName, l.name}, l.arguments(), extraArgs, []string{"--"}, l.files)
	o.RestartsSet, o.StallSet = cmd.Flags().Changed("restarts"), cmd.Flags().Changed("stall")
	o.Command = os.Args[1:]
	o.ProgramAt = cmp.Or(slices.Index(o.Command, "--")+1, len(o.Command)) // where --resume can be inserted
	return env.Launch()
}

// prepareLocalJob prepares a gorun learn job that runs only on this host. It checks that the input files exist and the
// output is writable. Unless -np was given, it reduces the number of ranks for a small table or for --threads.
func prepareLocalJob(env *cli.Env, cmd *cobra.Command, l *learnOptions) error {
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
	log, err := env.Logger()
	if err != nil {
		return err
	}
	o := &env.Options
	most := mostRanks(o.NP, o.Threads, o.MaxNP)
	if o.NP = ranksFor(bytes, o.MinNP, most); o.NP < most && !o.Quiet {
		log.Info().Msgf("using %s because the table is small; -np N uses more and trains the same model", words.Plural(o.NP, "rank"))
	}
	return nil
}
