package deploycmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/infercmd"
	"github.com/gorun-ml/gorun/launcher/kube"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// maxReplicasFactor is the default ratio of --max-replicas to --replicas.
const maxReplicasFactor = 4

func kubeServeCommand() *cobra.Command {
	var s kube.Serving
	cmd := &cobra.Command{
		Use: "serve BUNDLE --image IMAGE [flags] [-- FLAGS...]", Short: "Generate Kubernetes manifests that serve a model", DisableFlagsInUseLine: true,
		Long: `Print a Deployment with probes, a Service and an autoscaler, or a KServe
InferenceService, for kubectl apply -f -. IMAGE is the image that gorun bundle
image built from BUNDLE. FLAGS are passed to gorun serve.`,
		Example: "  gorun kube serve out/mnist --image ghcr.io/me/mnist:2",
		RunE: func(cmd *cobra.Command, args []string) error {
			dir, err := podArgument(cmd, args, &s.Pod)
			if err != nil {
				return err
			}
			if err := bundle.CheckName(dir); err != nil {
				return cli.Refuse("kube serve", err)
			}
			s.Model = bundle.Name(dir)
			if !cmd.Flags().Changed("max-replicas") {
				s.Most = maxReplicasFactor * max(s.Least, 1)
			}
			if s.Kind == kube.KServe && cmd.Flags().Changed("queue-length") {
				return launcher.Usage("kube serve: --queue-length: KServe scales by its own metric; omit this flag")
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
	f.StringVar(&s.Kind, "kind", kube.Deployment, "`KIND` of workload: deployment or kserve")
	f.IntVar(&s.Least, "replicas", 1, "run at least `N` pods")
	f.IntVar(&s.Most, "max-replicas", 0, fmt.Sprintf("run at most `N` pods (default: %d times --replicas)", maxReplicasFactor))
	f.IntVar(&s.Waiting, "queue-length", 4, "scale up when `N` requests are queued per pod")
	podFlags(cmd, &s.Pod)
	_ = cmd.RegisterFlagCompletionFunc("kind",
		cobra.FixedCompletions([]string{kube.Deployment, kube.KServe}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
	return cmd
}

// readServeFlags parses s.Args as flags of gorun serve, and sets the TLS and gRPC fields of s, which determine the
// pods' probes and ports.
func readServeFlags(s *kube.Serving) (err error) {
	serve := infercmd.ServeCommand(new(cli.Env))
	(&cobra.Command{Use: "gorun"}).AddCommand(serve)
	if err := serve.ParseFlags(cmdline.Normalize(serve, s.Args)); err != nil {
		return cmdline.FlagError(serve, err)
	}
	f := serve.Flags()
	for _, name := range []string{"bind", "port", "grace", "notice"} {
		if f.Changed(name) {
			return launcher.Usage(fmt.Sprintf("kube serve: --%s after --: the manifests set the address, port and grace period; "+
				"omit it, or put --grace before --", name))
		}
	}
	s.TLS, s.ClientCert = f.Changed("tls-cert"), f.Changed("client-ca")
	s.RPCPort, err = f.GetInt("grpc-port")
	return err
}
