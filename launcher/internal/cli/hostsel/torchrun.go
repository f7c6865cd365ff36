package hostsel

import (
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// AddTorchrunFlags defines the torchrun flags that have no gorun equivalent. The rest are in cmdline.ForeignFlags.
func (s *Selector) AddTorchrunFlags(all *pflag.FlagSet) {
	o, f := &s.env.Options, pflag.NewFlagSet("torchrun", pflag.ContinueOnError)
	f.SortFlags = false
	f.StringVar(&s.perNode, "nproc-per-node", "", "run `N` ranks per host; also cpu, gpu or auto")
	f.StringVar(&s.torchrun.count, "nnodes", "1", "number of hosts, `N` or MIN:MAX, when gorun is started once on each")
	f.IntVar(&s.torchrun.rank, "node-rank", 0, "with --nnodes, this host's index `N`, from 0")
	f.StringVar(&s.torchrun.master, "master-addr", "", "with --nnodes, the `HOST` that has node rank 0")
	f.StringVar(&s.torchrun.master, "rdzv-endpoint", "", "like --master-addr, as `HOST[:PORT]`")
	f.BoolVarP(&o.Module, "module", "m", false, "run PROGRAM as a Python module")
	f.IntVar(&o.MasterPort, "master-port", 0, "set MASTER_PORT to `PORT` (default: a free port)")
	f.StringVar(&o.Role, "role", "", "set ROLE_NAME to `NAME`")
	f.StringVar(&o.RunID, "rdzv-id", "", "set TORCHELASTIC_RUN_ID to `ID`")
	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	all.AddFlagSet(f)
}

// ranksPerNode evaluates --nproc-per-node for this host.
func ranksPerNode(typed string) (int, error) {
	switch typed {
	case "cpu":
		return launcher.Processors(), nil
	case "gpu", "auto":
		if n := machine.CountGPUs(os.DirFS("/"), os.LookupEnv); n > 0 {
			return n, nil
		}
		if typed == "auto" {
			return launcher.Processors(), nil
		}
		return 0, launcher.Usage("--nproc-per-node gpu: no NVIDIA GPU found on this host; give the number of ranks")
	}
	n, err := strconv.Atoi(typed)
	if err != nil || n < 1 {
		return 0, launcher.Usage(fmt.Sprintf("--nproc-per-node %s: want a positive number, cpu, gpu or auto", typed))
	}
	return n, nil
}

// placePerNode assigns --nproc-per-node ranks to each of the job's hosts.
func (s *Selector) placePerNode(cmd *cobra.Command) error {
	o := &s.env.Options
	_, notNumber := strconv.Atoi(s.perNode)
	switch {
	case !cmd.Flags().Changed("nproc-per-node"):
		return nil
	case cmd.Flags().Changed("np"):
		return launcher.Usage("-np and --nproc-per-node cannot be combined")
	case s.rendezvous != nil: // each of the platform's nodes has reported its own count
		return nil
	case len(s.env.Hosts.Join) > 0 || o.Detach:
		return launcher.Usage("--nproc-per-node: a cluster chooses the hosts; use -np N, the total number of ranks")
	}
	n, err := ranksPerNode(s.perNode)
	elsewhere := len(o.Hosts) > 1 || len(o.Hosts) == 1 && o.Hosts[0].Name != "localhost" && o.Hosts[0].Name != o.Host
	if notNumber != nil && elsewhere {
		return launcher.Usage("--nproc-per-node " + s.perNode + ": gorun can't count the devices of other hosts; give the number of ranks per host")
	}
	for i := range o.Hosts {
		o.Hosts[i].Slots = n
	}
	o.NP = n * max(len(o.Hosts), 1)
	return err
}
