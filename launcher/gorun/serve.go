//go:build !train

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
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
	engine        engineFlag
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
	own           zerolog.Logger // the server's own log, as opposed to the request log
}

func (o *serveFlags) say(line string) { o.own.Info().Msg(line) }

func (c *command) serveCommand() *cobra.Command {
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
			if o.own, err = c.logger(); err != nil {
				return err
			}
			if o.container {
				args = o.containerArgs(args, cmd.Flags().Changed("bind"))
			}
			if len(args) == 0 {
				return launcher.Usage("serve: missing bundle; usage: gorun serve BUNDLE...")
			}
			if args, err = o.rollouts.take(cmd, args); err != nil {
				return err
			}
			if os.Getenv("KUBERNETES_SERVICE_HOST") != "" && !cmd.Flags().Changed("notice") {
				o.notice = kubernetesNotice
			}
			o.refresh = storesEvery
			if cmd.Flags().Changed("reload") {
				o.refresh = o.reload
			}
			return c.serve(cmd.Context(), o, args, cmd.Flags().Changed("port"))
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
	o.engine.flag(f)
	f.IntVar(&o.workers, "workers", 0, "run `N` batches concurrently per version (default: one per core, less one core for networking)")
	f.IntVar(&o.rows, "max-batch", 256, "batch at most `N` rows; larger requests are split")
	f.IntVar(&o.waiting, "max-waiting", 1024, "queue at most `N` requests per version")
	o.text.flags(f)
	f.IntVar(&o.text.Streams, "max-streams", 16, "generate at most `N` sequences concurrently per language model")
	f.Int64Var(&o.text.CacheBytes, "max-cache", 2<<30, "limit a language model's KV cache to `BYTES`")
	f.Int64Var(&o.body, "max-body", 64<<20, "limit a request body to `BYTES`")
	f.Int64Var(&o.bodies, "max-bodies", 1<<30, "limit the bodies of all in-flight requests to `BYTES` in total")
	durationVar(f, &o.grace, "grace", 30*time.Second, "on shutdown, wait up to `TIME` for in-flight requests")
	durationVar(f, &o.notice, "notice", time.Second, "on shutdown, keep accepting requests for `TIME` while load balancers react; 5s in Kubernetes")
	durationVar(f, &o.reload, "reload", time.Second, "check bundles for changes every `TIME`")
	f.BoolVar(&o.container, "container", false, "container mode: listen on all interfaces, and ignore the argument \"serve\" that SageMaker adds")
	f.StringVar(&o.otlp, "otlp", "", "send traces to the OpenTelemetry collector at `URL` over HTTP (default: OTEL_EXPORTER_OTLP_ENDPOINT)")
	o.drift.flags(f)
	o.notifier.flags(f)
	o.predictionLog.flags(f)
	c.logFlags(f)
	f.BoolVar(&o.log, "log", false, "log each request to standard output as a JSON line")
	return cmd
}

// kubernetesNotice is the default of gorun serve --notice in Kubernetes. It is how long cluster nodes may keep
// routing requests to a terminating pod.
const kubernetesNotice = 5 * time.Second

func (c *command) serve(ctx context.Context, o serveFlags, args []string, portGiven bool) error {
	if o.rows < 1 || o.waiting < 1 || o.body < 1 || o.bodies < 1 || o.reload <= 0 || o.workers < 0 || o.grace < 0 || o.notice < 0 {
		return launcher.Usage("serve: --max-batch, --max-waiting, --max-body, --max-bodies and --reload must be positive, " +
			"and --workers, --grace and --notice must not be negative")
	}
	if o.text.Streams < 1 || o.text.CacheBytes < 1 || o.text.Threads < 0 {
		return launcher.Usage("serve: --max-streams and --max-cache must be positive, and --threads must not be negative")
	}
	for _, port := range []int{o.port, o.rpc} {
		if port < 0 || port > maxPort {
			return launcher.Usage(fmt.Sprintf("serve: invalid port %d: want 0 to %d", port, maxPort))
		}
	}
	if o.workers == 0 {
		// Leave one core for the network. If all cores compute, requests are read one at a time and never form
		// batches.
		o.workers = max(runtime.GOMAXPROCS(0)-1, 1)
	}
	open, err := o.engine.opener(o.workers)
	if err != nil {
		return refused("serve", err)
	}
	if !portGiven {
		if err := o.portFrom(os.LookupEnv); err != nil {
			return err
		}
	}
	config, err := o.config(ctx)
	if err != nil {
		return err
	}
	unguard, err := o.guard(ctx, &config)
	if err != nil {
		return err
	}
	defer unguard()
	if err := o.notifier.start(o.say); err != nil {
		return err
	}
	defer o.notifier.stop(o.grace)
	keys, err := trustedKeys(o.trusted)
	if err != nil {
		return refused("serve", err)
	}
	typed := args
	if args, err = fetchAll(ctx, typed); err != nil {
		return refused("serve", err)
	}
	texts, bundles, err := o.openTextModels(ctx, args)
	defer texts.close()
	if err != nil {
		return refused("serve", err)
	}
	models := new(repository.Repository)
	defer models.Close()
	o.access.follow(models)
	s := server.NewWriting(models, config, texts.served...)
	o.watchDrift(models, s)
	stopKeeping, err := o.predictionLog.start(models, s, o.say)
	if err != nil {
		return err
	}
	defer stopKeeping()
	l := &loader.Loader{
		Models: models, Open: open, Workers: o.workers, Rows: o.rows, Waiting: o.waiting, Observe: s.Observe,
		Trusted: keys, Say: o.say,
	}
	failed, err := o.startFollowing(ctx, s, l, len(args))
	if err != nil {
		return err
	}
	for _, dir := range bundles {
		if whole, version, named := splitVersion(dir); named && bundle.Verify(whole) == nil {
			return launcher.Usage(fmt.Sprintf(
				"serve: %s: all versions are served, and a request may name one; to set the default, use gorun serve --split %s=%d:1 %s",
				dir, bundle.Name(whole), version, whole))
		}
		err := l.Add(dir)
		if errors.Is(err, loader.ErrSameName) {
			return refused("serve", err)
		}
		if err != nil {
			failed = append(failed, cmp.Or(texts.failed[dir], err))
		}
	}
	for _, arg := range args {
		if err := texts.failed[arg]; err != nil && !slices.Contains(bundles, arg) {
			if len(models.List())+len(texts.served) == 0 {
				return refused("serve", err)
			}
			o.say("not served: " + err.Error())
		}
	}
	for i, err := range failed { // one broken model must not keep the others from being served
		if i == len(failed)-1 && len(models.List())+len(texts.served) == 0 {
			return refused("serve", err)
		}
		o.say("not served until it is fixed: " + err.Error())
	}
	if o.model != "" && !texts.has(o.model) && !o.rollouts.has(o.model) &&
		!slices.ContainsFunc(bundles, func(dir string) bool { return bundle.Name(dir) == o.model }) {
		return refused("serve: --default", fmt.Errorf("model %s: %w", o.model, repository.ErrUnknown))
	}
	for _, split := range o.split {
		if err := l.Share(split); err != nil {
			return refused("serve: --split", err)
		}
	}
	if o.splitFile != "" {
		if err := l.Split(o.splitFile); err != nil {
			return refused("serve: --split-file", err)
		}
	}
	lambda := os.Getenv("AWS_LAMBDA_RUNTIME_API") // on Lambda, the server polls for requests
	var listener net.Listener
	if lambda == "" {
		if listener, err = o.listen(ctx, o.port); err != nil {
			return err
		}
		scheme := "http"
		if config.TLS != nil {
			scheme = "https"
		}
		o.say(fmt.Sprintf("listening on %s://%s", scheme, listener.Addr()))
	}
	var rpc net.Listener // nil for none
	if o.rpc != 0 {
		if rpc, err = o.listen(ctx, o.rpc); err != nil {
			if listener != nil {
				err = errors.Join(err, listener.Close())
			}
			return err
		}
		o.say(fmt.Sprintf("listening on grpc://%s", rpc.Addr()))
	}
	telling, told := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	if config.Traces != nil {
		background.Go(func() { config.Traces.Run(telling) })
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	again := make(chan struct{})
	background.Go(func() { l.Watch(ctx, o.reload, again) })
	background.Go(func() { o.watchSecrets(ctx, s, config.Token, l, again) })
	o.keepFollowing(ctx, &background)
	for _, address := range typed {
		if store.IsAddress(address) {
			background.Go(func() { o.follow(ctx, address) })
		}
	}
	c.listen()
	go func() {
		for {
			select {
			case received := <-c.signals:
				if received == syscall.SIGINT { // a second SIGINT kills the process
					signal.Reset(received)
					o.say("shutting down after in-flight requests finish; interrupt again to abort them")
				}
				if received != syscall.SIGHUP {
					stop()
					return
				}
				select {
				case again <- struct{}{}:
				case <-ctx.Done():
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	var answering errgroup.Group
	answering.Go(func() error {
		defer stop()
		if lambda != "" {
			return s.ServeLambda(ctx, lambda)
		}
		return s.Serve(ctx, listener, o.grace)
	})
	if rpc != nil {
		answering.Go(func() error {
			defer stop()
			return s.ServeRPC(ctx, rpc, o.grace)
		})
	}
	err = answering.Wait()
	told()
	background.Wait()
	if err != nil {
		o.own.Error().Msg(err.Error())
		c.status = 1
	}
	return nil
}

const maxPort = 1<<16 - 1

// listen listens on the given port of the --bind address.
func (o *serveFlags) listen(ctx context.Context, port int) (net.Listener, error) {
	l, err := server.Listen(ctx, net.JoinHostPort(o.bind, strconv.Itoa(port)))
	if err != nil {
		remedy := ""
		if errors.Is(err, syscall.EADDRINUSE) {
			remedy = ": choose another port"
		}
		return nil, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
			"serve: can't listen on %s, port %d: %v%s", o.bind, port, errors.Unwrap(err), remedy)}
	}
	return l, nil
}

// containerArgs applies --container. It makes the server listen on all interfaces, unless bound says that --bind
// was given. It returns args without the trailing "serve" that SageMaker adds.
func (o *serveFlags) containerArgs(args []string, bound bool) []string {
	if !bound {
		o.bind = ""
	}
	if n := len(args); n > 1 && args[n-1] == "serve" {
		return args[:n-1]
	}
	return args
}

// portFrom sets the HTTP port from the environment variable AIP_HTTP_PORT or PORT, if either is set.
func (o *serveFlags) portFrom(lookup func(string) (string, bool)) error {
	for _, name := range []string{"AIP_HTTP_PORT", "PORT"} {
		text, ok := lookup(name)
		if !ok {
			continue
		}
		port, err := strconv.Atoi(text)
		if err != nil || port < 0 || port > maxPort {
			return launcher.Usage(fmt.Sprintf("serve: %s is %q: want a port number", name, text))
		}
		o.port = port
		return nil
	}
	return nil
}
