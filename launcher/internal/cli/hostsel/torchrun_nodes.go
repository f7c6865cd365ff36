package hostsel

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/net/address"
	"github.com/gorun-ml/gorun/internal/platform"
	"github.com/gorun-ml/gorun/launcher"
)

// torchrunPort is torchrun's default for --master-port.
const torchrunPort = 29500

// torchrunNodes holds the torchrun-compatible flags of a multi-node job, for which gorun is started once on each
// host.
type torchrunNodes struct {
	count  string // --nnodes: N or MIN:MAX
	rank   int
	master string // --master-addr or --rdzv-endpoint: HOST[:PORT]
}

// bounds parses --nnodes and checks --node-rank against it.
func (t torchrunNodes) bounds() (least, most int, err error) {
	first, second, elastic := strings.Cut(cmp.Or(t.count, "1"), ":")
	if !elastic {
		second = first
	}
	least, _ = strconv.Atoi(first)
	most, _ = strconv.Atoi(second)
	switch {
	case least < 1 || most < least:
		return 0, 0, launcher.Usage("--nnodes " + t.count + ": want a positive number of hosts, or MIN:MAX")
	case t.rank < 0 || t.rank >= most:
		return 0, 0, launcher.Usage(fmt.Sprintf("--node-rank %d: want a number below --nnodes, which is %d", t.rank, most))
	}
	return least, most, nil
}

// findNodes returns the nodes that torchrun's flags describe, or else the nodes that a platform started. The
// rendezvous is the same in both cases: the other nodes connect to node 0, which launches the job.
func (s *Selector) findNodes(cmd *cobra.Command) (platform.Nodes, error) {
	host, _ := os.Hostname() // the few platforms that need the name report its absence
	here := platform.Here{Environ: os.Environ(), Read: os.ReadFile, Names: address.Names(host)}
	least, most, err := s.torchrun.bounds()
	if err != nil {
		return platform.Nodes{}, err
	}
	if most > 1 {
		if !cmd.Flags().Changed("node-rank") || s.torchrun.master == "" {
			return platform.Nodes{}, launcher.Usage("--nnodes " + s.torchrun.count + ": give each host its --node-rank, and name host 0 with " +
				"--master-addr or --rdzv-endpoint; or start gorun once, with -H h1:4,h2:4")
		}
		first := s.torchrun.master
		if _, _, err := net.SplitHostPort(first); err != nil {
			first = net.JoinHostPort(strings.Trim(first, "[]"), strconv.Itoa(cmp.Or(s.env.Options.MasterPort, torchrunPort)))
			s.env.Options.MasterPort = 0 // the rendezvous uses this port, so the ranks get a free one
		}
		here.Environ = append(here.Environ, "GORUN_NODES="+strconv.Itoa(most), "GORUN_NODE="+strconv.Itoa(s.torchrun.rank), "GORUN_FIRST_NODE="+first)
	}
	nodes, err := platform.Find(here)
	if err != nil {
		return nodes, launcher.Usage(err.Error())
	}
	if most > 1 {
		nodes.ID = cmp.Or(s.env.Options.RunID, nodes.ID)
	}
	if least < most {
		nodes.Least = least
	}
	if s.perNode != "" && nodes.Count > 1 {
		nodes.Slots, err = ranksPerNode(s.perNode)
	}
	return nodes, err
}

// checkNodes returns a usage error if --nnodes or --node-rank contradicts a host list that was given by other
// means, such as -H.
func (s *Selector) checkNodes() error {
	least, most, err := s.torchrun.bounds()
	switch hosts := len(s.env.Options.Hosts); {
	case err != nil || most == 1 || s.rendezvous != nil:
		return err
	case s.torchrun.rank > 0:
		return launcher.Usage("--node-rank: this gorun would start the ranks of all hosts; start it once, without this flag")
	case hosts < least || hosts > most:
		return launcher.Usage(fmt.Sprintf("--nnodes %s: the job has %d hosts; omit the flag or change the hosts", s.torchrun.count, hosts))
	}
	return nil
}
