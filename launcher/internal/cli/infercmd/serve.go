package infercmd

import (
	"os"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
)

// serveFlags holds the flags and state of gorun serve.
type serveFlags struct {
	bind          string
	port, rpc     int
	model         string // default model, for requests whose path names none
	split         []string
	splitFile     string
	tokenFile     string
	issuer        string
	audience      string
	cert, key     string
	clientCA      string
	trusted       string
	container     bool
	engine        modelarg.Engine
	text          textEngine
	workers       int
	rows          int
	waiting       int
	otlp          string
	body          int64
	bodies        int64
	grace         time.Duration
	notice        time.Duration
	reload        time.Duration
	refresh       time.Duration // polling interval for object stores and registries
	rollouts      rolloutFlags
	log           bool
	notifier      notifier
	predictionLog predictionLogFlags
	drift         driftFlags
	access        accessFlags
	logger        zerolog.Logger // the server's own log, as opposed to the request log
}

func (o *serveFlags) logInfo(line string) { o.logger.Info().Msg(line) }

// ServeCommand returns gorun serve. Other commands use it to parse flags that they pass to a server.
func ServeCommand(env *cli.Env) *cobra.Command {
	var o serveFlags
	cmd := &cobra.Command{
		Use: "serve BUNDLE...", Short: "Serve trained models over HTTP and gRPC", Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: `Serve the models in bundles, as written by a training program's --save flag. The
server speaks the Open Inference Protocol v2 (Triton, KServe) over HTTP and gRPC,
and the protocols of KServe v1, Vertex AI, SageMaker and Azure ML. A bundle is
reloaded when it changes on disk. BUNDLE may also be:
  - HOST/NAME:TAG, a bundle in a registry, which is reloaded when the tag moves;
  - a language model's directory or Hugging Face Hub name, which is served by the
    OpenAI-compatible routes /v1/completions and /v1/chat/completions.`,
		Example: "  gorun serve out/mnist --port 8080",
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.logger, err = env.Logger(); err != nil {
				return err
			}
			if o.container {
				args = o.containerArgs(args, cmd.Flags().Changed("bind"))
			}
			if len(args) == 0 {
				return launcher.Usage("serve: missing bundle; usage: gorun serve BUNDLE...")
			}
			if args, err = o.rollouts.takeTags(cmd, args); err != nil {
				return err
			}
			if os.Getenv("KUBERNETES_SERVICE_HOST") != "" && !cmd.Flags().Changed("notice") {
				o.notice = kubernetesNotice
			}
			o.refresh = storePollInterval
			if cmd.Flags().Changed("reload") {
				o.refresh = o.reload
			}
			return runServe(cmd.Context(), env, o, args, cmd.Flags().Changed("port"))
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.bind, "bind", "127.0.0.1", "listen on `ADDRESS`; 0.0.0.0 for all interfaces")
	f.IntVar(&o.port, "port", 8080, "listen on port `N` (if unset, AIP_HTTP_PORT or PORT overrides the default)")
	f.IntVar(&o.rpc, "grpc-port", 0, "also serve gRPC on port `N`")
	f.StringVar(&o.model, "default", "", "use `MODEL` for requests whose path has no model name")
	f.StringArrayVar(&o.split, "split", nil, "split requests that name no version, as `MODEL=VERSION:WEIGHT,...` (default: all to the newest)")
	f.StringVar(&o.splitFile, "split-file", "", "read --split values from `FILE`, one model per line; reloaded on change")
	o.rollouts.flags(f)
	f.StringVar(&o.tokenFile, "token-file", "", "require the bearer token in `FILE`; reloaded on change")
	f.StringVar(&o.issuer, "oidc-issuer", "", "accept bearer tokens from the OpenID Connect issuer at `URL`")
	f.StringVar(&o.audience, "oidc-audience", "", "require OpenID Connect tokens to have the audience `NAME`")
	f.StringVar(&o.cert, "tls-cert", "", "serve TLS with the certificate in `FILE` (PEM); reloaded on change")
	f.StringVar(&o.key, "tls-key", "", "read the private key of --tls-cert from `FILE`")
	f.StringVar(&o.clientCA, "client-ca", "", "require client certificates signed by a CA in `FILE`")
	o.access.flags(f)
	f.StringVar(&o.trusted, "key", "", "require bundles to be signed by a public key in `FILE` (PEM); see gorun bundle sign")
	o.engine.AddFlag(f)
	f.IntVar(&o.workers, "workers", 0, "run `N` batches concurrently per version (default: one per core, less one core for networking)")
	f.IntVar(&o.rows, "max-batch", 256, "batch at most `N` rows; larger requests are split")
	f.IntVar(&o.waiting, "max-waiting", 1024, "queue at most `N` requests per version")
	o.text.flags(f)
	f.IntVar(&o.text.Streams, "max-streams", 16, "generate at most `N` sequences concurrently per language model")
	f.Int64Var(&o.text.CacheBytes, "max-cache", 2<<30, "limit a language model's KV cache to `BYTES`")
	f.Int64Var(&o.text.PromptCacheBytes, "prompt-cache", 512<<20, "use up to `BYTES` of --max-cache to keep earlier prompts for reuse; 0 disables reuse")
	f.Int64Var(&o.body, "max-body", 64<<20, "limit a request body to `BYTES`")
	f.Int64Var(&o.bodies, "max-bodies", 1<<30, "limit the bodies of all in-flight requests to `BYTES` in total")
	cmdline.DurationVar(f, &o.grace, "grace", 30*time.Second, "on shutdown, wait up to `TIME` for in-flight requests")
	cmdline.DurationVar(f, &o.notice, "notice", time.Second, "on shutdown, keep accepting requests for `TIME` while load balancers react; 5s in Kubernetes")
	cmdline.DurationVar(f, &o.reload, "reload", time.Second, "check bundles for changes every `TIME`")
	f.BoolVar(&o.container, "container", false, "container mode: listen on all interfaces, and ignore the argument \"serve\" that SageMaker adds")
	f.StringVar(&o.otlp, "otlp", "", "send traces to the OpenTelemetry collector at `URL` over HTTP (default: OTEL_EXPORTER_OTLP_ENDPOINT)")
	o.drift.flags(f)
	o.notifier.flags(f)
	o.predictionLog.flags(f)
	env.AddLogFlags(f)
	f.BoolVar(&o.log, "log", false, "log each request to standard output as a JSON line")
	return cmd
}

// kubernetesNotice is the default of gorun serve --notice in Kubernetes. It is how long cluster nodes may keep
// routing requests to a terminating pod.
const kubernetesNotice = 5 * time.Second
