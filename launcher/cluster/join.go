package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/launcher/membership"
)

// keepJoined joins the hosts in Options.Join and keeps retrying the unreachable ones, because they may start later
// or the host or network may recover. It returns an error if retrying cannot help.
func (d *Daemon) keepJoined(ctx context.Context) error {
	tick := time.NewTicker(rejoinEvery)
	defer tick.Stop()
	for first := true; ; first = false {
		var failed []error
		met := false
		for _, addr := range d.missing(ctx) {
			err := d.joinAddr(ctx, addr)
			switch {
			case ctx.Err() != nil:
				return nil
			case err == nil:
				met = true
			case first && (errors.Is(err, ErrKey) || errors.Is(err, membership.ErrNameTaken)):
				return err
			default:
				failed = append(failed, err)
			}
		}
		if first {
			defer d.announce()()
		}
		if first && !met && len(failed) > 0 {
			d.o.Warn(fmt.Sprintf("%v: trying again every %v", failed[0], rejoinEvery))
		}
		for _, err := range failed {
			if !first && errors.Is(err, ErrKey) && d.throttled.allow("join", time.Now()) {
				d.o.Warn(err.Error())
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// missing returns the gossip addresses that the daemon should try to join: all Options.Join hosts that are not
// cluster members, and a few of the hosts that were lost.
func (d *Daemon) missing(ctx context.Context) []string {
	named := map[string][]string{}
	for _, addr := range d.o.Join {
		named[addr] = d.resolve(ctx, addr)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var addrs []string
	for addr, places := range named {
		for _, at := range places {
			switch {
			case at == d.Addr() || d.view.at(at):
			case len(places) == 1:
				addrs = append(addrs, addr) // the form that the user gave, for error messages
			default:
				addrs = append(addrs, at)
			}
		}
	}
	var lost []string
	for addr := range d.view.lost {
		lost = append(lost, addr)
	}
	rand.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	return append(addrs, lost[:min(len(lost), rejoinHosts)]...)
}

// resolve returns the current addresses of a name. A name can resolve to a changing set of hosts, such as the pods
// of a Kubernetes headless service.
func (d *Daemon) resolve(ctx context.Context, addr string) []string {
	host, port, err := splitAddr(addr)
	if err != nil {
		return []string{addr}
	}
	bounded, cancel := context.WithTimeout(ctx, dialBound)
	defer cancel()
	found, err := d.o.Lookup(bounded, host)
	if err != nil || len(found) == 0 {
		return []string{addr} // dialing will report the error
	}
	for i, ip := range found {
		found[i] = net.JoinHostPort(d.externalAddr(host, ip), strconv.Itoa(port))
	}
	return found
}

// joinAddr joins the daemon at addr. It first checks on the control port that the daemon has the same key, because
// gossip cannot distinguish a wrong key from no response.
func (d *Daemon) joinAddr(ctx context.Context, addr string) error {
	c, err := dial(ctx, addr, d.creds)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // always a valid address
	_ = c.Close()                                            // no request was sent
	_, port, err := splitAddr(addr)
	if err != nil {
		return err
	}
	at := net.JoinHostPort(host, strconv.Itoa(port))
	if at == d.Addr() {
		return nil
	}
	err = d.hosts.Join(ctx, at)
	if errors.Is(err, membership.ErrNameTaken) {
		err = fmt.Errorf("%w, with --name", err)
	}
	return err
}
