package deploycmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/kube"
)

// podFlags defines the flags that gorun kube and gorun kube serve share.
func podFlags(cmd *cobra.Command, p *kube.Pod) {
	f := cmd.Flags()
	f.StringVar(&p.Image, "image", "", "container `IMAGE` for the pods, as HOST/NAME:TAG")
	f.StringVar(&p.Name, "name", "", "`NAME` of the Kubernetes objects")
	f.StringVar(&p.Namespace, "namespace", "", "`NAMESPACE` of the objects (default: kubectl's)")
	f.StringArrayVar(&p.Labels, "label", nil, "add the label `KEY=VALUE` to the objects")
	f.StringVar(&p.CPU, "cpu", "", "CPU `CORES` per pod (default: one per rank, or 1)")
	f.StringVar(&p.Memory, "memory", "", "`BYTES` of memory per pod, such as 16Gi")
	f.StringVar(&p.Spot, "spot", "", "run on spot nodes of `KIND`: "+strings.Join(kube.Spots(), ", "))
	f.StringArrayVar(&p.Selectors, "node-selector", nil, "run on nodes with the label `KEY=VALUE`")
	f.StringArrayVar(&p.Tolerations, "tolerate", nil, "tolerate the node taint `KEY`[=VALUE]")
	cmdline.DurationVar(f, &p.Grace, "grace", 0, "termination grace `TIME` of a pod (default: 1m; less on spot)")
	f.StringArrayVar(&p.Volumes, "volume", nil, "mount `CLAIM:/PATH`[:ro], or secret/NAME:/PATH")
	f.StringArrayVarP(&p.Env, "env", "x", nil, "set `NAME`=VALUE; NAME alone passes the local value in a Secret")
	f.StringArrayVar(&p.EnvSecrets, "env-from", nil, "set environment variables from the Secret `NAME`")
	f.StringVar(&p.Account, "service-account", "", "run with the service account `NAME`")
	f.StringArrayVar(&p.PullSecrets, "pull-secret", nil, "pull the image with the Secret `NAME`")
	f.Int64Var(&p.User, "user", kube.Nobody, "run as the user `UID`")
	_ = cmd.RegisterFlagCompletionFunc("spot", cobra.FixedCompletions(kube.Spots(), cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			return launcher.Usage(cmdline.UnknownFlag(cmd, unknown) + "; flags for the container go after --")
		}
		return cmdline.FlagError(cmd, err)
	})
}

// commandOf returns the command's path without the leading "gorun".
func commandOf(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "gorun ") }

// podArgument returns the single argument before "--". It stores the arguments after "--" in p, along with the
// local values of environment variables that were given by name only.
func podArgument(cmd *cobra.Command, args []string, p *kube.Pod) (string, error) {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args, p.Args = args[:dash], args[dash:]
	}
	switch {
	case len(args) == 0 || args[0] == "":
		return "", launcher.Usage(fmt.Sprintf("%s: missing argument; usage: %s", commandOf(cmd), cmd.UseLine()))
	case len(args) > 1:
		return "", launcher.Usage(fmt.Sprintf("%s: unexpected argument %s; arguments for the container go after --", commandOf(cmd), args[1]))
	}
	p.Hidden = map[string]string{}
	for _, name := range p.Env {
		if strings.Contains(name, "=") {
			continue
		}
		value, ok := os.LookupEnv(name)
		if !ok {
			return "", launcher.Usage(fmt.Sprintf("%s: -x %s: variable is not set; export it, or use -x %[2]s=VALUE", commandOf(cmd), name))
		}
		p.Hidden[name] = value
	}
	p.Env = slices.DeleteFunc(p.Env, func(pair string) bool { return !strings.Contains(pair, "=") })
	return args[0], nil
}

// writeManifests writes the Kubernetes objects that describe returns to standard output. It warns if they include a
// Secret and the output is redirected to a file.
func writeManifests(cmd *cobra.Command, describe func() ([]kube.Object, error)) error {
	objects, err := describe()
	if err != nil {
		return cli.Refuse(commandOf(cmd), err)
	}
	info, err := os.Stdout.Stat()
	if err == nil && info.Mode().IsRegular() && slices.ContainsFunc(objects, func(o kube.Object) bool { return o["kind"] == "Secret" }) {
		fmt.Fprintln(cmd.ErrOrStderr(), "gorun: note: this file contains a Secret: keep it out of version control, or use --key-secret and --env-from")
	}
	return kube.Write(cmd.OutOrStdout(), objects)
}
