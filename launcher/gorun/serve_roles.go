//go:build !train

package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// guarding is who may do what with served models, and where that is written down.
type guarding struct {
	roles, audit, rate, round string
	verbatim                  bool
	log                       *audit.Log // nil for none
}

func (g *guarding) flags(f *pflag.FlagSet) {
	f.StringVar(&g.roles, "roles", "", "who may predict, observe, explain and promote is in `FILE`, YAML; read again when it changes")
	f.StringVar(&g.audit, "audit", "", "append who did what to `FILE`: see gorun bundle audit")
	f.StringVar(&g.rate, "rate-limit", "", "requests of one caller: a `RATE` as 50/s, 600/m or 1000/h; a bare number is per second")
	f.StringVar(&g.round, "round", "", "round the floats of answers to `N` digits after the point")
	f.BoolVar(&g.verbatim, "verbatim-csv", false, verbatimUsage)
}

// mostDigits is as many as a float64 always holds.
const mostDigits = 15

// guard adds roles, limits and the audit log to a server's configuration, and keeps the roles up to date
// until stop is called.
func (o *serving) guard(ctx context.Context, config *server.Config) (stop func(), err error) {
	g := &o.guarding
	if err := g.limits(config); err != nil {
		return nil, err
	}
	var digest string
	if g.roles != "" {
		config.Roles = access.NewFile(g.roles)
		if digest, err = config.Roles.Refresh(); err != nil {
			return nil, refused("serve: --roles", err)
		}
		if o.tokenFile == "" && o.issuer == "" && o.clientCA == "" {
			return nil, launcher.Usage("serve: --roles needs to know who asks: add --oidc-issuer, --client-ca or --token-file")
		}
	}
	if g.audit != "" {
		if g.log, err = audit.Open(g.audit, o.say); err != nil {
			return nil, refused("serve: --audit", err)
		}
		config.Audit, o.notifying.audit = g.log, g.log
		g.log.Append(audit.Entry{Event: "started", Who: "uid=" + strconv.Itoa(os.Getuid()), Version: version()})
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if roles := config.Roles; roles != nil {
		g.log.Append(audit.Entry{Event: "roles", Digest: digest})
		watching.Go(func() { g.watch(ctx, roles, o.reload, o.say) })
	}
	return func() {
		cancel()
		watching.Wait()
		g.close(o.say)
	}, nil
}

func (g *guarding) limits(config *server.Config) (err error) {
	config.VerbatimCSV = g.verbatim
	if g.rate != "" {
		if config.Rate, err = access.ParseRate(g.rate); err != nil {
			return launcher.Usage("serve: --rate-limit: " + err.Error())
		}
	}
	if g.round != "" {
		digits, err := strconv.Atoi(g.round)
		if err != nil || digits < 0 || digits > mostDigits {
			return launcher.Usage(fmt.Sprintf("serve: --round is %q: want 0 to %d digits", g.round, mostDigits))
		}
		config.Round = &digits
	}
	return nil
}

// watch reads the roles again until ctx ends.
func (g *guarding) watch(ctx context.Context, roles *access.File, every time.Duration, say func(string)) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		switch digest, err := roles.Refresh(); {
		case err != nil:
			g.log.Append(audit.Entry{Event: "roles", Status: "refused", Reason: err.Error()})
			say("the roles stay as they were: " + err.Error())
		case digest != "":
			g.log.Append(audit.Entry{Event: "roles", Digest: digest})
			say("roles are as " + g.roles + " says")
		}
	}
}

// follow has the audit log told of versions that come and go.
func (g *guarding) follow(models *repository.Repository) {
	if g.log == nil {
		return
	}
	models.OnChange(func(v *repository.Version, served bool) {
		e := audit.Entry{Event: "unloaded", Model: v.Model, Version: v.Name(), Digest: v.Digest}
		if served {
			e.Event = "loaded"
		}
		g.log.Append(e)
	})
}

// close says the head, so that the server's own log keeps it where the audit log's writers can't reach.
func (g *guarding) close(say func(string)) {
	if g.log == nil {
		return
	}
	g.log.Append(audit.Entry{Event: "stopped"})
	if err := g.log.Close(); err != nil {
		say("the audit log may not be on the disk: " + err.Error())
	}
	head := g.log.Head()
	say(fmt.Sprintf("%s has %d lines, head %s", g.audit, head.Lines, head.Sum))
}
