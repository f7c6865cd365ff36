//go:build !train

package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/location"
	"github.com/gorun-ml/gorun/internal/store"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/kept"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// keeping is which of the rows that are answered are kept, and where.
type keeping struct {
	dir     string
	options kept.Options
	given   func(flag string) bool
}

func (k *keeping) flags(f *pflag.FlagSet) {
	k.given = f.Changed
	f.StringVar(&k.dir, "keep-rows", "", "keep inputs and answers in `DIR`, as Parquet, and take labels for them")
	f.Float64Var(&k.options.Share, "keep", 1, "`SHARE` of the requests whose rows are kept")
	durationVar(f, &k.options.For, "keep-for", 30*24*time.Hour, "remove kept rows after `TIME`")
	f.Int64Var(&k.options.Bytes, "keep-bytes", 1<<30, "bytes of kept rows; the oldest make room")
}

// start begins to keep rows, if that is wanted. stop writes the last ones.
func (k *keeping) start(models *repository.Repository, s *server.Server, say func(string)) (stop func(), err error) {
	const leastBytes = 1 << 20
	switch o := k.options; {
	case k.dir == "" && k.given != nil && (k.given("keep") || k.given("keep-for") || k.given("keep-bytes")):
		return nil, launcher.Usage("serve: --keep, --keep-for and --keep-bytes need a folder: add --keep-rows DIR")
	case k.dir == "":
		return func() {}, nil
	case store.IsAddress(k.dir):
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep-rows %s: want a folder of this machine", location.Shown(k.dir)))
	case !(o.Share > 0 && o.Share <= 1):
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep %v: want a share above 0 and up to 1, as 0.01", o.Share))
	case o.For <= 0 || o.Bytes < leastBytes:
		return nil, launcher.Usage(fmt.Sprintf("serve: --keep-for must be above 0, and --keep-bytes %d at least", leastBytes))
	}
	k.options.Say = say
	keeper, err := kept.Open(k.dir, k.options)
	if err != nil {
		return nil, refused("serve: --keep-rows", err)
	}
	models.Watch(keeper)
	s.Register(keeper)
	s.TakeLabels(keeper)
	ctx, cancel := context.WithCancel(context.Background()) // requests are answered for a while after a signal
	var running sync.WaitGroup
	running.Go(func() { keeper.Run(ctx) })
	return func() { cancel(); running.Wait() }, nil
}
