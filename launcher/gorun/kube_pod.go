//go:build !train

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/kube"
)

// podFlags are those that gorun kube has for jobs and for servers.
func podFlags(cmd *cobra.Command, p *kube.Pod) {
	f := cmd.Flags()
	f.StringVar(&p.Image, "image", "", "the `IMAGE` that pods run, HOST/NAME:TAG")
	f.StringVar(&p.Name, "name", "", "`NAME` of the objects")
	f.StringVar(&p.Namespace, "namespace", "", "their `NAMESPACE` (default: kubectl's)")
	f.StringArrayVar(&p.Labels, "label", nil, "they have the label `KEY=VALUE`")
	f.StringVar(&p.CPU, "cpu", "", "`CORES` of a pod (default: one a rank, or 1)")
	f.StringVar(&p.Memory, "memory", "", "`BYTES` of a pod, as in 16Gi")
	f.StringVar(&p.Spot, "spot", "", "on spot nodes of `KIND`: "+strings.Join(kube.Spots(), ", "))
	f.StringArrayVar(&p.Selectors, "node-selector", nil, "on nodes with the label `KEY=VALUE`")
	f.StringArrayVar(&p.Tolerations, "tolerate", nil, "also on nodes with the taint `KEY`[=VALUE]")
	durationVar(f, &p.Grace, "grace", 0, "`TIME` for a pod to end (default: 1m; less on spot)")
	f.StringArrayVar(&p.Volumes, "volume", nil, "mount `CLAIM:/PATH`[:ro], or secret/NAME:/PATH")
	f.StringArrayVarP(&p.Env, "env", "x", nil, "set `NAME`=VALUE; NAME: as here, by a Secret")
	f.StringArrayVar(&p.EnvSecrets, "env-from", nil, "set the variables of the Secret `NAME`")
	f.StringVar(&p.Account, "service-account", "", "run with the service account `NAME`")
	f.StringArrayVar(&p.PullSecrets, "pull-secret", nil, "pull the image with the Secret `NAME`")
	f.Int64Var(&p.User, "user", kube.Nobody, "run as the user `UID`")
	_ = cmd.RegisterFlagCompletionFunc("spot", cobra.FixedCompletions(kube.Spots(), cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
			return launcher.Usage(unknownFlag(cmd, unknown) + "; flags for the container come after --")
		}
		return refusedFlag(cmd, err)
	})
}

// commandOf is a command's words after gorun.
func commandOf(cmd *cobra.Command) string { return strings.TrimPrefix(cmd.CommandPath(), "gorun ") }

// subject is the one argument before --. The pod gets those after it, and the values of the
// variables that were named without one.
func subject(cmd *cobra.Command, args []string, p *kube.Pod) (string, error) {
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		args, p.Args = args[:dash], args[dash:]
	}
	switch {
	case len(args) == 0 || args[0] == "":
		return "", launcher.Usage(fmt.Sprintf("%s: something is missing: type %s", commandOf(cmd), cmd.UseLine()))
	case len(args) > 1:
		return "", launcher.Usage(fmt.Sprintf("%s: %s is too much: arguments for the container come after --", commandOf(cmd), args[1]))
	}
	p.Hidden = map[string]string{}
	for _, name := range p.Env {
		if strings.Contains(name, "=") {
			continue
		}
		value, ok := os.LookupEnv(name)
		if !ok {
			return "", launcher.Usage(fmt.Sprintf("%s: -x %s: is not set here: export it, or type -x %[2]s=VALUE", commandOf(cmd), name))
		}
		p.Hidden[name] = value
	}
	p.Env = slices.DeleteFunc(p.Env, func(pair string) bool { return !strings.Contains(pair, "=") })
	return args[0], nil
}

// writeManifests writes objects to standard output, and warns who keeps secrets in a file.
func writeManifests(cmd *cobra.Command, describe func() ([]kube.Object, error)) error {
	objects, err := describe()
	if err != nil {
		return refused(commandOf(cmd), err)
	}
	info, err := os.Stdout.Stat()
	if err == nil && info.Mode().IsRegular() && slices.ContainsFunc(objects, func(o kube.Object) bool { return o["kind"] == "Secret" }) {
		fmt.Fprintln(cmd.ErrOrStderr(), "gorun: note: this file has a Secret: keep it out of version control, or use --key-secret and --env-from")
	}
	return kube.Write(cmd.OutOrStdout(), objects)
}
