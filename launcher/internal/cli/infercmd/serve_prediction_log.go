package infercmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/serving/kept"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// predictionLogFlags holds --keep-rows and the related flags of gorun serve, which log inputs and predictions to
// disk.
type predictionLogFlags struct {
	dir     string
	options kept.Options
	given   func(flag string) bool
}

func (k *predictionLogFlags) flags(f *pflag.FlagSet) {
	k.given = f.Changed
	f.StringVar(&k.dir, "keep-rows", "", "log inputs and predictions to `DIR` as Parquet, and accept labels for them")
	f.Float64Var(&k.options.Share, "keep", 1, "with --keep-rows, log this `SHARE` of requests")
	cmdline.DurationVar(f, &k.options.For, "keep-for", 30*24*time.Hour, "delete logged rows after `TIME`")
	f.Int64Var(&k.options.Bytes, "keep-bytes", 1<<30, "limit the logged rows to `BYTES`, deleting the oldest first")
}

// start starts the prediction log if it is enabled. stop flushes the remaining rows.
func (k *predictionLogFlags) start(models *repository.Repository, s *server.Server, say func(string)) (stop func(), err error) {
	const leastBytes = 1 << 20
	switch o := k.options; {
	case k.dir == "" && k.given != nil && (k.given("keep") || k.given("keep-for") || k.given("keep-bytes")):
		return nil, launcher.Usage("serve: --keep, --keep-for and --keep-bytes require --keep-rows DIR")
	case k.dir == "":
		return func() {}, nil
	case store.IsAddress(k.dir):
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep-rows %s: must be a local directory", location.Shown(k.dir)))
	case !(o.Share > 0 && o.Share <= 1):
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep %v: want a share above 0 and up to 1, such as 0.01", o.Share))
	case o.For <= 0 || o.Bytes < leastBytes:
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep-for must be positive, and --keep-bytes at least %d", leastBytes))
	}
	k.options.Say = say
	predictionLog, err := kept.Open(k.dir, k.options)
	if err != nil {
		return nil, cli.Refuse("serve: --keep-rows", err)
	}
	models.Watch(predictionLog)
	s.Register(predictionLog)
	s.TakeLabels(predictionLog)
	// Independent of the server's context, because requests are still served after a signal.
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { predictionLog.Run(ctx) })
	return func() { cancel(); running.Wait() }, nil
}
