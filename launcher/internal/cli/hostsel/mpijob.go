package hostsel

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// useMPIJobHostFile reads the job's hosts from the host file of a Kubeflow MPIJob, which lists its workers. It waits
// until each worker accepts ssh connections.
func (s *Selector) useMPIJobHostFile(cmd *cobra.Command, file string) (err error) {
	o := &s.env.Options
	if o.Hosts, err = (&cli.HostFlags{File: file}).Listed(); err != nil {
		return err
	}
	log, err := s.env.Logger()
	if err != nil {
		return err
	}
	if err := s.useSSH(); err != nil {
		return err
	}
	s.env.Listen()
	ctx, done := s.untilSignal(cmd.Context())
	defer done()
	within := s.startTimeout(cmd)
	late, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for _, h := range o.Hosts {
		way := o.Reach.Route(h.Name)
		if way.Via != "" {
			continue // behind a proxy, so only ssh can reach it
		}
		at := net.JoinHostPort(way.Host, cmp.Or(way.Port, "22"))
		say := time.AfterFunc(2*time.Second, func() {
			log.Info().Msgf("waiting for sshd on %s, a worker in %s, for up to %v", at, file, within)
		})
		conn, err := address.Await(late, net.Dialer{}, at)
		say.Stop()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
				"waited %v for sshd on %s, a worker in %s: %v; --start-timeout allows more time", within, at, file, err)}
		}
		_ = conn.Close() // nothing was sent
	}
	o.HostsFrom = "the MPIJob (" + file + ")"
	return nil
}
