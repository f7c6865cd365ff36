package deploycmd

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/kube"
	"github.com/gorun-ml/gorun/serving/image"
)

const hostFlagAdvice = "the job's pods are its hosts; place them with --per-node and --node-selector"

// rejectedJobFlags maps the job flags that gorun kube rejects, because they make no sense in a pod, to advice on what
// to do instead.
var rejectedJobFlags = map[string]string{
	"host": hostFlagAdvice, "hostfile": hostFlagAdvice, "discovery-script": hostFlagAdvice, "join": hostFlagAdvice,
	"only": hostFlagAdvice, "on": hostFlagAdvice, "ssh": hostFlagAdvice, "bind": hostFlagAdvice,
	"key":        "put the key in a Secret and use --key-secret",
	"wait":       "select a Kueue queue with --queue",
	"detach":     "omit it: the job runs without a terminal",
	"file":       "put it into the image with gorun image --file, or mount it with --volume",
	"stop-after": "omit it: Kubernetes would restart the job immediately",
	"notify":     "anyone who can view the job would see it; export GORUN_NOTIFY and use -x GORUN_NOTIFY, which stores it in a Secret",
}

// A forwardedFlag is a job flag, such as --checkpoint, that gorun kube copies verbatim to the gorun command line in
// the pods.
type forwardedFlag struct {
	pflag.Value
	name  string
	typed *[]string
}

// Set validates the flag's value as the root command would, and appends the flag to the pods' command line.
func (p forwardedFlag) Set(text string) error {
	if instead, ok := rejectedJobFlags[p.name]; ok {
		return errors.New(instead)
	}
	*p.typed = append(*p.typed, "--"+p.name+"="+text)
	return p.Value.Set(text)
}

// kubeCommand returns gorun kube, which forwards the job flags to the pods.
func kubeCommand(env *cli.Env) *cobra.Command {
	var t kube.Training
	var own bool
	cmd := &cobra.Command{
		Use: "kube PROGRAM --np N --image IMAGE [flags] [-- ARGS...]", Short: "Generate Kubernetes manifests for a training job", DisableFlagsInUseLine: true,
		Long: `Print the Kubernetes manifests of a training job, for kubectl apply -f -. IMAGE
is the image that gorun image built from PROGRAM. Job flags, such as --checkpoint
and --min-np, are passed to gorun in the pods, and ARGS to the program. To serve
a trained model, see gorun kube serve.`,
		Example: "  gorun kube train.go --np 16 --image ghcr.io/me/train:1",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := podArgument(cmd, args, &t.Pod)
			if err != nil {
				return err
			}
			t.Title, t.Program = programName(program), image.TrainingProgram
			if own || launcher.IsPython(program) {
				t.Program = program
			}
			if err := describeJob(env, cmd, &t); err != nil {
				return err
			}
			return writeManifests(cmd, t.Objects)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVarP(&t.Ranks, "np", "n", 0, "run `N` ranks in total")
	f.IntVar(&t.PerNode, "per-node", 0, "run `N` ranks per pod (default: 1, or one per GPU)")
	f.IntVar(&t.GPUs, "gpus", 0, "request `N` GPUs per pod")
	f.StringVar(&t.Kind, "kind", kube.Job, "`KIND` of workload: job, jobset or trainjob")
	f.StringVar(&t.Queue, "queue", "", "submit to the Kueue queue `NAME`")
	f.IntVar(&t.Retries, "retries", 3, "allow all pods to fail `N` times")
	cmdline.DurationVar(f, &t.Deadline, "deadline", 0, "fail the job after `TIME`; 0: never")
	f.StringVar(&t.KeySecret, "key-secret", "", "read the job's key from the Secret `NAME` (default: generate one)")
	f.BoolVar(&own, "own-image", false, "IMAGE is a custom image, with PROGRAM at the given path and gorun in PATH")
	podFlags(cmd, &t.Pod)
	env.JobFlags.VisitAll(func(job *pflag.Flag) {
		if f.Lookup(job.Name) == nil && !slices.Contains([]string{"help", "help-all", "version"}, job.Name) {
			shared := *job
			shared.Value, shared.Hidden = forwardedFlag{job.Value, job.Name, &t.Flags}, true
			f.AddFlag(&shared)
		}
	})
	_ = cmd.RegisterFlagCompletionFunc("kind",
		cobra.FixedCompletions([]string{kube.Job, kube.JobSet, kube.TrainJob}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	cmd.AddCommand(kubeServeCommand())
	return cmd
}

// describeJob fills in the Kubernetes job description t from the job flags, such as --checkpoint. It returns an error
// for flags that gorun would reject in the pods.
func describeJob(env *cli.Env, cmd *cobra.Command, t *kube.Training) error {
	if !cmd.Flags().Changed("np") {
		return launcher.Usage("kube: missing number of ranks; add --np N")
	}
	o := env.Options
	o.NP, o.Program = t.Ranks, t.Program
	if t.GPUs > 0 && o.Device == "" {
		t.Flags = append(t.Flags, "--device=cuda")
		if !cmd.Flags().Changed("require-gpu") {
			t.Flags = append(t.Flags, "--require-gpu")
		}
	}
	if t.Ranks > 0 {
		if err := o.CheckFlags(); err != nil {
			return err
		}
	}
	t.MostRanks = max(o.MaxNP, t.Ranks) + o.Spares
	t.Checkpoint, t.InStore = strings.TrimPrefix(o.Checkpoint.Dir, "file://"), store.IsAddress(o.Checkpoint.Dir)
	if err := store.CheckAddress(o.Checkpoint.Dir); t.InStore && err != nil {
		return launcher.Usage(fmt.Sprintf("kube: --checkpoint: %v", err))
	}
	if t.KeySecret != "" {
		return nil
	}
	var err error
	if t.Seed, err = keySeed(); err != nil {
		return cli.Refuse("kube", err)
	}
	return nil
}

// keySeed returns this user's secret, from which gorun kube derives each job's authentication key. It creates
// the secret on first use. A user without a configuration directory gets a new secret each time.
func keySeed() ([]byte, error) {
	settings, err := os.UserConfigDir()
	folder := filepath.Join(settings, "gorun")
	if err != nil || os.MkdirAll(folder, 0o700) != nil {
		var key cluster.Key
		_, err := rand.Read(key[:])
		return key[:], err
	}
	key, _, err := cluster.EnsureKey(filepath.Join(folder, "kube.key"))
	if err != nil {
		return nil, fmt.Errorf("%w; or name a Secret with --key-secret", err)
	}
	return key[:], nil
}
