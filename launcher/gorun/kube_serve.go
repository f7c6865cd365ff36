//go:build !train

package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/kube"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// growth is how many times its least number of pods a server may have, unless told.
const growth = 4

func kubeServeCommand() *cobra.Command {
	var s kube.Serving
	cmd := &cobra.Command{
		Use: "serve BUNDLE --image IMAGE [flags] [-- FLAGS...]", Short: "Write manifests that serve a model", DisableFlagsInUseLine: true,
		Long: "Write a Deployment with probes, its Service and an autoscaler, or KServe's\n" +
			"InferenceService, for kubectl apply -f -. IMAGE is what gorun bundle image has\n" +
			"made of BUNDLE. FLAGS go to gorun serve.",
		Example: "  gorun kube serve out/mnist --image ghcr.io/me/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := subject(cmd, args, &s.Pod)
			if err != nil {
				return err
			}
			if err := bundle.CheckName(dir); err != nil {
				return refused("kube serve", err)
			}
			s.Model = bundle.Name(dir)
			if !cmd.Flags().Changed("max-replicas") {
				s.Most = growth * max(s.Least, 1)
			}
			if s.Kind == kube.KServe && cmd.Flags().Changed("queue-length") {
				return launcher.Usage("kube serve: --queue-length: KServe scales by its own measure: leave it out")
			}
			if err := readServeFlags(&s); err != nil {
				return err
			}
			if err := writeManifests(cmd, s.Objects); err != nil {
				return err
			}
			for _, line := range s.Notes() {
				fmt.Fprintln(cmd.ErrOrStderr(), "gorun: note: "+line)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&s.Kind, "kind", kube.Deployment, "`KIND`: deployment or kserve")
	f.IntVar(&s.Least, "replicas", 1, "`N` pods at least")
	f.IntVar(&s.Most, "max-replicas", 0, fmt.Sprintf("`N` pods at most (default: %d times as many)", growth))
	f.IntVar(&s.Waiting, "queue-length", 4, "add pods where `N` requests wait in each")
	podFlags(cmd, &s.Pod)
	_ = cmd.RegisterFlagCompletionFunc("kind", cobra.FixedCompletions([]string{kube.Deployment, kube.KServe}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	return cmd
}

// readServeFlags reads a server's arguments as gorun serve will, for what its probes and ports depend on.
func readServeFlags(s *kube.Serving) (err error) {
	serve := new(command).serveCommand()
	(&cobra.Command{Use: "gorun"}).AddCommand(serve)
	if err := serve.ParseFlags(normalise(serve, s.Args)); err != nil {
		return refusedFlag(serve, err)
	}
	f := serve.Flags()
	for _, name := range []string{"bind", "port", "grace", "notice"} {
		if f.Changed(name) {
			return launcher.Usage(fmt.Sprintf("kube serve: --%s after --: the manifests settle address, port and the time to end: leave it out, or type --grace before --", name))
		}
	}
	s.TLS, s.ClientCert = f.Changed("tls-cert"), f.Changed("client-ca")
	s.RPCPort, err = f.GetInt("grpc-port")
	return err
}
