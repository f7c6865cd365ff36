package infercmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"syscall"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// runServe implements gorun serve: it loads the models that args name, and serves them until a signal arrives.
func runServe(ctx context.Context, env *cli.Env, o serveFlags, args []string, portGiven bool) error {
	if err := o.validate(); err != nil {
		return err
	}
	if o.workers == 0 {
		// Leave one core for the network. If all cores compute, requests are read one at a time and never form
		// batches.
		o.workers = max(runtime.GOMAXPROCS(0)-1, 1)
	}
	threads := cmp.Or(o.text.Threads, launcher.Processors())
	parallel.SetThreads(threads)
	open, err := o.engine.ConsumingOpener(max(threads/o.workers, 1))
	if err != nil {
		return cli.Refuse("serve", err)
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
	stopAccessControl, err := o.startAccessControl(ctx, &config)
	if err != nil {
		return err
	}
	defer stopAccessControl()
	if err := o.notifier.start(o.logInfo); err != nil {
		return err
	}
	defer o.notifier.stop(o.grace)
	keys, err := modelarg.TrustedKeys(o.trusted)
	if err != nil {
		return cli.Refuse("serve", err)
	}
	typed := args
	if args, err = fetchAll(ctx, typed); err != nil {
		return cli.Refuse("serve", err)
	}
	texts, bundles, err := o.openTextModels(ctx, args)
	defer texts.close()
	if err != nil {
		return cli.Refuse("serve", err)
	}
	if len(texts.served) == 0 && (o.text.half || o.text.int8) {
		o.logger.Warn().Msg("--bfloat16 and --int8 have no effect, because no language model is served: to quantize a bundle, use gorun bundle quantize")
	}
	models := new(repository.Repository)
	defer models.Close()
	o.access.auditModels(models)
	s := server.NewWriting(models, config, texts.served...)
	o.watchDrift(models, s)
	stopPredictionLog, err := o.predictionLog.start(models, s, o.logInfo)
	if err != nil {
		return err
	}
	defer stopPredictionLog()
	l := &loader.Loader{
		Models: models, Open: open, Workers: o.workers, Rows: o.rows, Waiting: o.waiting, Observe: s.Observe,
		Trusted: keys, Say: o.logInfo,
	}
	if err := o.loadBundles(ctx, s, l, texts, args, bundles); err != nil {
		return err
	}
	if err := o.routeRequests(l, texts, bundles); err != nil {
		return err
	}
	endpoints, err := o.openEndpoints(ctx, config.TLS != nil)
	if err != nil {
		return err
	}

	tracing, stopTracing := context.WithCancel(context.WithoutCancel(ctx)) // outlasts the requests that are in flight
	var background sync.WaitGroup
	if config.Traces != nil {
		background.Go(func() { config.Traces.Run(tracing) })
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	reload := make(chan struct{})
	background.Go(func() { l.Watch(ctx, o.reload, reload) })
	background.Go(func() { o.watchSecrets(ctx, s, config.Token, l, reload) })
	o.pollTags(ctx, &background)
	for _, address := range typed {
		if store.IsAddress(address) {
			background.Go(func() { o.pollStore(ctx, address) })
		}
	}
	env.Listen()
	go o.handleSignals(ctx, env.Signals, reload, stop)
	err = endpoints.serve(ctx, s, o.grace, stop)
	stopTracing()
	background.Wait()
	if err != nil {
		o.logger.Error().Msg(err.Error())
		env.Status = 1
	}
	return nil
}

// validate checks the ranges of the numeric flags.
func (o *serveFlags) validate() error {
	if o.rows < 1 || o.waiting < 1 || o.body < 1 || o.bodies < 1 || o.reload <= 0 || o.workers < 0 || o.grace < 0 || o.notice < 0 {
		return launcher.Usage("serve: --max-batch, --max-waiting, --max-body, --max-bodies and --reload must be positive, " +
			"and --workers, --grace and --notice must not be negative")
	}
	if o.text.Streams < 1 || o.text.CacheBytes < 1 || o.text.PromptCacheBytes < 0 || o.text.Threads < 0 {
		return launcher.Usage("serve: --max-streams and --max-cache must be positive, and --prompt-cache and --threads must not be negative")
	}
	for _, port := range []int{o.port, o.rpc} {
		if port < 0 || port > maxPort {
			return launcher.Usage(fmt.Sprintf("serve: invalid port %d: want 0 to %d", port, maxPort))
		}
	}
	return o.text.check("serve")
}

// handleSignals sends on reload for each SIGHUP, and calls stop for any other signal. It returns after that, or when
// ctx is done.
func (o *serveFlags) handleSignals(ctx context.Context, signals <-chan os.Signal, reload chan<- struct{}, stop func()) {
	for {
		select {
		case received := <-signals:
			if received == syscall.SIGINT { // a second SIGINT kills the process
				signal.Reset(received)
				o.logInfo("shutting down after in-flight requests finish; interrupt again to abort them")
			}
			if received != syscall.SIGHUP {
				stop()
				return
			}
			select {
			case reload <- struct{}{}:
			case <-ctx.Done():
			}
		case <-ctx.Done():
			return
		}
	}
}
