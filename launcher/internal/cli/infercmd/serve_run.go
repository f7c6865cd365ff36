package infercmd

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
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

func runServe(ctx context.Context, env *cli.Env, o serveFlags, args []string, portGiven bool) error {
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
	open, err := o.engine.Opener(o.workers)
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
	unguard, err := o.guard(ctx, &config)
	if err != nil {
		return err
	}
	defer unguard()
	if err := o.notifier.start(o.say); err != nil {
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
		if whole, version, named := modelarg.SplitVersion(dir); named && bundle.Verify(whole) == nil {
			return launcher.Usage(fmt.Sprintf(
				"serve: %s: all versions are served, and a request may name one; to set the default, use gorun serve --split %s=%d:1 %s",
				dir, bundle.Name(whole), version, whole))
		}
		err := l.Add(dir)
		if errors.Is(err, loader.ErrSameName) {
			return cli.Refuse("serve", err)
		}
		if err != nil {
			failed = append(failed, cmp.Or(texts.failed[dir], err))
		}
	}
	for _, arg := range args {
		if err := texts.failed[arg]; err != nil && !slices.Contains(bundles, arg) {
			if len(models.List())+len(texts.served) == 0 {
				return cli.Refuse("serve", err)
			}
			o.say("not served: " + err.Error())
		}
	}
	for i, err := range failed { // one broken model must not keep the others from being served
		if i == len(failed)-1 && len(models.List())+len(texts.served) == 0 {
			return cli.Refuse("serve", err)
		}
		o.say("not served until it is fixed: " + err.Error())
	}
	if o.model != "" && !texts.has(o.model) && !o.rollouts.has(o.model) &&
		!slices.ContainsFunc(bundles, func(dir string) bool { return bundle.Name(dir) == o.model }) {
		return cli.Refuse("serve: --default", fmt.Errorf("model %s: %w", o.model, repository.ErrUnknown))
	}
	for _, split := range o.split {
		if err := l.Share(split); err != nil {
			return cli.Refuse("serve: --split", err)
		}
	}
	if o.splitFile != "" {
		if err := l.Split(o.splitFile); err != nil {
			return cli.Refuse("serve: --split-file", err)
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
	env.Listen()
	go func() {
		for {
			select {
			case received := <-env.Signals:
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
		env.Status = 1
	}
	return nil
}
