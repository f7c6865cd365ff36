//go:build !train

package main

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

	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/kube"
	"github.com/gorun-ml/gorun/serving/image"
)

const podsAreHosts = "the job's pods are its hosts: --per-node and --node-selector say which"

// notInPods are the flags of a job that make no sense in a manifest, and what to do instead.
var notInPods = map[string]string{
	"host": podsAreHosts, "hostfile": podsAreHosts, "discovery-script": podsAreHosts, "join": podsAreHosts,
	"only": podsAreHosts, "on": podsAreHosts, "ssh": podsAreHosts, "bind": podsAreHosts,
	"key":        "name a Secret that has the key, with --key-secret",
	"wait":       "name a queue of Kueue, with --queue",
	"detach":     "leave it out: the job runs without a terminal",
	"file":       "put it into the image with gorun image --file, or mount it with --volume",
	"stop-after": "leave it out: Kubernetes would start the job again at once",
	"notify":     "all who see the job would see it: export GORUN_NOTIFY and type -x GORUN_NOTIFY, which puts it into a Secret",
}

// passed is a flag of a job that goes to its pods as it was typed.
type passed struct {
	pflag.Value
	name  string
	typed *[]string
}

// Set checks the value as a job would, and notes it.
func (p passed) Set(text string) error {
	if instead, ok := notInPods[p.name]; ok {
		return errors.New(instead)
	}
	*p.typed = append(*p.typed, "--"+p.name+"="+text)
	return p.Value.Set(text)
}

// kubeCommand passes on the flags of ofJobs.
func (c *command) kubeCommand(ofJobs *pflag.FlagSet) *cobra.Command {
	var t kube.Training
	var own bool
	cmd := &cobra.Command{
		Use: "kube PROGRAM --np N --image IMAGE [flags] [-- ARGS...]", Short: "Write manifests that train on Kubernetes", DisableFlagsInUseLine: true,
		Long: "Write the manifests of a training job, for kubectl apply -f -. IMAGE is what\n" +
			"gorun image has made of PROGRAM. Flags of jobs, such as --checkpoint and\n" +
			"--min-np, go to gorun in the pods, and ARGS to the program. For a model that\n" +
			"is trained there is gorun kube serve.",
		Example: "  gorun kube train.go --np 16 --image ghcr.io/me/train:1",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := subject(cmd, args, &t.Pod)
			if err != nil {
				return err
			}
			t.Title, t.Program = titleOf(program), image.TrainingProgram
			if own || launcher.IsPython(program) {
				t.Program = program
			}
			if err := c.describe(cmd, &t); err != nil {
				return err
			}
			return writeManifests(cmd, t.Objects)
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVarP(&t.Ranks, "np", "n", 0, "`N` ranks in all")
	f.IntVar(&t.PerNode, "per-node", 0, "`N` ranks a pod (default: 1, or one a GPU)")
	f.IntVar(&t.GPUs, "gpus", 0, "`N` GPUs a pod")
	f.StringVar(&t.Kind, "kind", kube.Job, "`KIND`: job, jobset or trainjob")
	f.StringVar(&t.Queue, "queue", "", "wait in Kueue's queue `NAME`")
	f.IntVar(&t.Retries, "retries", 3, "all pods may fail `N` times")
	durationVar(f, &t.Deadline, "deadline", 0, "the job fails after `TIME`; 0: never")
	f.StringVar(&t.KeySecret, "key-secret", "", "the Secret `NAME` has the key; else one is made")
	f.BoolVar(&own, "own-image", false, "IMAGE has PROGRAM as typed, and gorun in PATH")
	podFlags(cmd, &t.Pod)
	ofJobs.VisitAll(func(job *pflag.Flag) {
		if f.Lookup(job.Name) == nil && !slices.Contains([]string{"help", "help-all", "version"}, job.Name) {
			shared := *job
			shared.Value, shared.Hidden = passed{job.Value, job.Name, &t.Flags}, true
			f.AddFlag(&shared)
		}
	})
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions([]string{kube.Job, kube.JobSet, kube.TrainJob}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	cmd.AddCommand(kubeServeCommand())
	return cmd
}

// describe completes a job by the flags that go to its pods, and refuses those that they would.
func (c *command) describe(cmd *cobra.Command, t *kube.Training) error {
	if !cmd.Flags().Changed("np") {
		return launcher.Usage("kube: how many ranks? type --np N")
	}
	o := c.options
	o.NP, o.Program = t.Ranks, t.Program
	if o.Checkpoint.Dir != "" && !cmd.Flags().Changed("resume") { // pods are started again
		t.Flags = append(t.Flags, "--resume")
	}
	if t.GPUs > 0 && o.Device == "" {
		t.Flags = append(t.Flags, "--device=cuda")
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
	if t.Seed, err = seedOfKeys(); err != nil {
		return refused("kube", err)
	}
	return nil
}

// seedOfKeys is this user's secret, from which the keys of jobs are derived. Who has no folder
// for settings gets another each time.
func seedOfKeys() ([]byte, error) {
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
