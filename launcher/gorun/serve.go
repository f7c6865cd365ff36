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
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// serving is the flags of gorun serve.
type serving struct {
	bind      string
	port, rpc int
	model     string // for requests whose path names none
	split     []string
	splitFile string
	tokenFile string
	issuer    string
	audience  string
	cert, key string
	clientCA  string
	trusted   string
	container bool
	engine    choice
	text      textEngine
	workers   int
	rows      int
	waiting   int
	otlp      string
	body      int64
	bodies    int64
	grace     time.Duration
	notice    time.Duration
	reload    time.Duration
	refresh   time.Duration // between two looks at a store or a registry
	following following
	log       bool
	notifying notifying
	keeping   keeping
	drifting  drifting
	guarding  guarding
	own       zerolog.Logger // what the server says of itself
}

func (o *serving) say(line string) { o.own.Info().Msg(line) }

func (c *command) serveCommand() *cobra.Command {
	var o serving
	cmd := &cobra.Command{
		Use: "serve BUNDLE...", Short: "Answer inference requests with trained models", Args: cobra.ArbitraryArgs, DisableFlagsInUseLine: true,
		Long: "Answer inference requests over HTTP with the models of bundles, which a program's\n" +
			"--save writes: the Open Inference Protocol v2 (Triton, KServe; also over gRPC), KServe v1,\n" +
			"Vertex AI, SageMaker and Azure ML. A bundle that changes on disk is loaded again.\n" +
			"HOST/NAME:TAG is a bundle in a registry, which is followed when the tag moves.\n" +
			"In the place of a bundle, a language model's folder or its name on Hugging Face's hub\n" +
			"answers OpenAI's clients, on /v1/completions and /v1/chat/completions.",
		Example: "  gorun serve out/mnist --port 8080",
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			if o.own, err = c.logger(); err != nil {
				return err
			}
			if o.container {
				args = o.contained(args, cmd.Flags().Changed("bind"))
			}
			if len(args) == 0 {
				return launcher.Usage("serve: which model? gorun serve BUNDLE...")
			}
			if args, err = o.following.take(cmd, args); err != nil {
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
	f.StringVar(&o.bind, "bind", "127.0.0.1", "listen on `ADDRESS`; 0.0.0.0 for all")
	f.IntVar(&o.port, "port", 8080, "listen on port `N` (default also from AIP_HTTP_PORT or PORT)")
	f.IntVar(&o.rpc, "grpc-port", 0, "answer over gRPC too, on port `N`")
	f.StringVar(&o.model, "default", "", "`MODEL` for requests whose path names none")
	f.StringArrayVar(&o.split, "split", nil, "`MODEL=VERSION:WEIGHT,...`: share out requests that name no version; the newest gets them if not given")
	f.StringVar(&o.splitFile, "split-file", "", "the same in `FILE`, a line a model; read again when it changes")
	o.following.flags(f)
	f.StringVar(&o.tokenFile, "token-file", "", "requests must bear the token in `FILE`; read again when it changes")
	f.StringVar(&o.issuer, "oidc-issuer", "", "requests may bear tokens of the OpenID Connect issuer at `URL`")
	f.StringVar(&o.audience, "oidc-audience", "", "that are for `NAME`")
	f.StringVar(&o.cert, "tls-cert", "", "answer over TLS with the certificate in `FILE`, PEM; read again when it changes")
	f.StringVar(&o.key, "tls-key", "", "its key, `FILE`")
	f.StringVar(&o.clientCA, "client-ca", "", "clients must have a certificate of the authorities in `FILE`")
	o.guarding.flags(f)
	f.StringVar(&o.trusted, "key", "", "bundles must be signed by a public key in `FILE`, PEM: see gorun bundle sign")
	o.engine.flag(f)
	f.IntVar(&o.workers, "workers", 0, "batches that a version computes at once (default: one a core, but one is left to the network)")
	f.IntVar(&o.rows, "max-batch", 256, "rows of a batch; a request of more is computed in parts")
	f.IntVar(&o.waiting, "max-waiting", 1024, "requests that may wait for a version")
	o.text.flags(f)
	f.IntVar(&o.text.Streams, "max-streams", 16, "texts that a text model writes at once")
	f.Int64Var(&o.text.CacheBytes, "max-cache", 2<<30, "bytes of a text model's keys and values")
	f.Int64Var(&o.body, "max-body", 64<<20, "bytes of a request")
	f.Int64Var(&o.bodies, "max-bodies", 1<<30, "bytes of all requests that are under way")
	durationVar(f, &o.grace, "grace", 30*time.Second, "when told to stop, time for requests that are under way")
	durationVar(f, &o.notice, "notice", time.Second, "when told to stop, time for balancers to see it; requests are still taken (in Kubernetes 5s if not given)")
	durationVar(f, &o.reload, "reload", time.Second, "look at the bundles every `TIME`")
	f.BoolVar(&o.container, "container", false, "as an image runs it: listen on all addresses; the argument serve, which SageMaker gives, is no bundle")
	f.StringVar(&o.otlp, "otlp", "", "send traces to the OpenTelemetry collector at `URL`, by HTTP (default from OTEL_EXPORTER_OTLP_ENDPOINT)")
	o.drifting.flags(f)
	o.notifying.flags(f)
	o.keeping.flags(f)
	c.logFlags(f)
	f.BoolVar(&o.log, "log", false, "a line of JSON for each request on standard output")
	return cmd
}

// kubernetesNotice is for how long all nodes of a cluster may send requests to a pod that ends.
const kubernetesNotice = 5 * time.Second

func (c *command) serve(ctx context.Context, o serving, args []string, portGiven bool) error {
	if o.rows < 1 || o.waiting < 1 || o.body < 1 || o.bodies < 1 || o.reload <= 0 || o.workers < 0 || o.grace < 0 || o.notice < 0 {
		return launcher.Usage("serve: --max-batch, --max-waiting, --max-body, --max-bodies and --reload must be above 0, --workers, --grace and --notice not below")
	}
	if o.text.Streams < 1 || o.text.CacheBytes < 1 || o.text.Threads < 0 {
		return launcher.Usage("serve: --max-streams and --max-cache must be above 0, --threads not below")
	}
	for _, port := range []int{o.port, o.rpc} {
		if port < 0 || port > mostPort {
			return launcher.Usage(fmt.Sprintf("serve: %d is no port: want 0 to %d", port, mostPort))
		}
	}
	if o.workers == 0 {
		// Where all cores compute, requests come in one by one, and so are computed.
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
	if err := o.notifying.start(o.say); err != nil {
		return err
	}
	defer o.notifying.stop(o.grace)
	keys, err := trusted(o.trusted)
	if err != nil {
		return refused("serve", err)
	}
	typed := args
	if args, err = fetchAll(ctx, typed); err != nil {
		return refused("serve", err)
	}
	texts, bundles, err := o.openWriters(ctx, args)
	defer texts.close()
	if err != nil {
		return refused("serve", err)
	}
	models := new(repository.Repository)
	defer models.Close()
	o.guarding.follow(models)
	s := server.NewWriting(models, config, texts.served...)
	o.watchDrift(models, s)
	stopKeeping, err := o.keeping.start(models, s, o.say)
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
		if whole, version, named := versioned(dir); named && bundle.Verify(whole) == nil {
			return launcher.Usage(fmt.Sprintf("serve: %s: all versions are served, and requests may name one; for the others: gorun serve --split %s=%d:1 %s", dir, bundle.Name(whole), version, whole))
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
	for i, err := range failed { // whatever is wrong with one model, the others are needed
		if i == len(failed)-1 && len(models.List())+len(texts.served) == 0 {
			return refused("serve", err)
		}
		o.say("not served until it is mended: " + err.Error())
	}
	if o.model != "" && !texts.has(o.model) && !o.following.has(o.model) && !slices.ContainsFunc(bundles, func(dir string) bool { return bundle.Name(dir) == o.model }) {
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
	lambda := os.Getenv("AWS_LAMBDA_RUNTIME_API") // there requests are fetched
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
				if received == syscall.SIGINT { // the next one ends the process
					signal.Reset(received)
					o.say("no longer serving when requests under way are answered: interrupt again to cut them off")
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

const mostPort = 1<<16 - 1

// listen is on a port of the address.
func (o *serving) listen(ctx context.Context, port int) (net.Listener, error) {
	l, err := server.Listen(ctx, net.JoinHostPort(o.bind, strconv.Itoa(port)))
	if err != nil {
		remedy := ""
		if errors.Is(err, syscall.EADDRINUSE) {
			remedy = ": choose another port"
		}
		return nil, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf("serve: can't listen on %s, port %d: %v%s", o.bind, port, errors.Unwrap(err), remedy)}
	}
	return l, nil
}

// contained is what an image means by its arguments.
func (o *serving) contained(args []string, bound bool) []string {
	if !bound {
		o.bind = ""
	}
	if n := len(args); n > 1 && args[n-1] == "serve" {
		return args[:n-1]
	}
	return args
}

// portFrom takes the port that a platform chose.
func (o *serving) portFrom(lookup func(string) (string, bool)) error {
	for _, name := range []string{"AIP_HTTP_PORT", "PORT"} {
		text, ok := lookup(name)
		if !ok {
			continue
		}
		port, err := strconv.Atoi(text)
		if err != nil || port < 0 || port > mostPort {
			return launcher.Usage(fmt.Sprintf("serve: %s is %q: want the number of a port", name, text))
		}
		o.port = port
		return nil
	}
	return nil
}
