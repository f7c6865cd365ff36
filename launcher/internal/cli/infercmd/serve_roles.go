package infercmd

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/server"
)

// accessFlags holds the flags for access control, rate limits and auditing.
type accessFlags struct {
	roles, audit, rate, round string
	verbatim                  bool
	log                       *audit.Log // nil for none
}

func (g *accessFlags) flags(f *pflag.FlagSet) {
	f.StringVar(&g.roles, "roles", "", "read from `FILE` (YAML) who may predict, observe, explain and promote; reloaded on change")
	f.StringVar(&g.audit, "audit", "", "append an audit log to `FILE`; see gorun bundle audit")
	f.StringVar(&g.rate, "rate-limit", "", "limit each caller to `RATE` requests, such as 50/s, 600/m or 1000/h; a bare number is per second")
	f.StringVar(&g.round, "round", "", "round floats in responses to `N` decimal places")
	f.BoolVar(&g.verbatim, "verbatim-csv", false, verbatimUsage)
}

// maxDigits is the largest value of gorun serve --round. It is the number of decimal digits that a float64 always
// preserves.
const maxDigits = 15

// startAccessControl adds access roles, rate limits and the audit log to a server's configuration. It keeps reloading
// the --roles file until stop is called.
func (o *serveFlags) startAccessControl(ctx context.Context, config *server.Config) (stop func(), err error) {
	g := &o.access
	if err := g.applyLimits(config); err != nil {
		return nil, err
	}
	var digest string
	if g.roles != "" {
		config.Roles = access.NewFile(g.roles)
		if digest, err = config.Roles.Refresh(); err != nil {
			return nil, cli.Refuse("serve: --roles", err)
		}
		if o.tokenFile == "" && o.issuer == "" && o.clientCA == "" {
			return nil, launcher.Usage("serve: --roles requires authentication; add --oidc-issuer, --client-ca or --token-file")
		}
	}
	if g.audit != "" {
		if g.log, err = audit.Open(g.audit, o.logInfo); err != nil {
			return nil, cli.Refuse("serve: --audit", err)
		}
		config.Audit, o.notifier.audit = g.log, g.log
		g.log.Append(audit.Entry{Event: "started", Who: "uid=" + strconv.Itoa(os.Getuid()), Version: cli.Version()})
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if roles := config.Roles; roles != nil {
		g.log.Append(audit.Entry{Event: "roles", Digest: digest})
		watching.Go(func() { g.watch(ctx, roles, o.reload, o.logInfo) })
	}
	return func() {
		cancel()
		watching.Wait()
		g.close(o.logInfo)
	}, nil
}

func (g *accessFlags) applyLimits(config *server.Config) (err error) {
	config.VerbatimCSV = g.verbatim
	if g.rate != "" {
		if config.Rate, err = access.ParseRate(g.rate); err != nil {
			return launcher.Usage("serve: --rate-limit: " + err.Error())
		}
	}
	if g.round != "" {
		digits, err := strconv.Atoi(g.round)
		if err != nil || digits < 0 || digits > maxDigits {
			return launcher.Usage(fmt.Sprintf("serve: --round is %q: want 0 to %d digits", g.round, maxDigits))
		}
		config.Round = &digits
	}
	return nil
}

// watch reloads the --roles file periodically until ctx is done, and records each change or error in the audit log.
func (g *accessFlags) watch(ctx context.Context, roles *access.File, every time.Duration, say func(string)) {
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
			say("keeping the previous roles: " + err.Error())
		case digest != "":
			g.log.Append(audit.Entry{Event: "roles", Digest: digest})
			say("reloaded the roles from " + g.roles)
		}
	}
}

// auditModels records in the audit log when model versions are loaded and unloaded.
func (g *accessFlags) auditModels(models *repository.Repository) {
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

// close closes the audit log and writes the last checksum of its hash chain to the server's own log. Someone who
// tampers with the audit log cannot change that copy.
func (g *accessFlags) close(say func(string)) {
	if g.log == nil {
		return
	}
	g.log.Append(audit.Entry{Event: "stopped"})
	if err := g.log.Close(); err != nil {
		say("the audit log may not have been flushed to disk: " + err.Error())
	}
	head := g.log.Head()
	say(fmt.Sprintf("%s has %d lines, head %s", g.audit, head.Lines, head.Sum))
}
