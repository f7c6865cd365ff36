package main

import (
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/machine"
)

// torchrunFlags adds the flags of torchrun that gorun has no other name for. The rest are among the foreigners.
func (c *command) torchrunFlags(all *pflag.FlagSet) {
	o, f := &c.options, pflag.NewFlagSet("torchrun", pflag.ContinueOnError)
	f.SortFlags = false
	f.StringVar(&c.perNode, "nproc-per-node", "", "`N` ranks per host, or cpu, gpu or auto")
	f.StringVar(&c.nodes.count, "nnodes", "1", "gorun is started on `N` hosts, or MIN:MAX")
	f.IntVar(&c.nodes.rank, "node-rank", 0, "this host is number `N` of them, from 0")
	f.StringVar(&c.nodes.master, "master-addr", "", "the `HOST` with node rank 0")
	f.StringVar(&c.nodes.master, "rdzv-endpoint", "", "the same as `HOST[:PORT]`")
	f.BoolVarP(&o.Module, "module", "m", false, "PROGRAM is a Python module")
	f.IntVar(&o.MasterPort, "master-port", 0, "set MASTER_PORT to `PORT` (default: a free one)")
	f.StringVar(&o.Role, "role", "", "set ROLE_NAME to `NAME`")
	f.StringVar(&o.RunID, "rdzv-id", "", "set TORCHELASTIC_RUN_ID to `ID`")
	f.VisitAll(func(flag *pflag.Flag) { flag.Hidden = true })
	all.AddFlagSet(f)
}

// ranksPerNode reads the value of --nproc-per-node for this host.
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
		return 0, launcher.Usage("--nproc-per-node gpu: this host shows no NVIDIA GPU: type the number of ranks")
	}
	n, err := strconv.Atoi(typed)
	if err != nil || n < 1 {
		return 0, launcher.Usage(fmt.Sprintf("--nproc-per-node %s: want a number from 1, cpu, gpu or auto", typed))
	}
	return n, nil
}

// placePerNode gives each of the job's hosts the ranks that --nproc-per-node asks for.
func (c *command) placePerNode(cmd *cobra.Command) error {
	o := &c.options
	_, notNumber := strconv.Atoi(c.perNode)
	switch {
	case !cmd.Flags().Changed("nproc-per-node"):
		return nil
	case cmd.Flags().Changed("np"):
		return launcher.Usage("-np and --nproc-per-node: choose one of them")
	case c.lobby != nil: // each of a platform's nodes has brought its own number
		return nil
	case len(c.where.join) > 0 || o.Detach:
		return launcher.Usage("--nproc-per-node: a cluster chooses the hosts: type -np N, the ranks of all hosts together")
	}
	n, err := ranksPerNode(c.perNode)
	elsewhere := len(o.Hosts) > 1 || len(o.Hosts) == 1 && o.Hosts[0].Name != "localhost" && o.Hosts[0].Name != o.Host
	if notNumber != nil && elsewhere {
		return launcher.Usage("--nproc-per-node " + c.perNode + ": gorun can't count the devices of other hosts: type the number of ranks per host")
	}
	for i := range o.Hosts {
		o.Hosts[i].Slots = n
	}
	o.NP = n * max(len(o.Hosts), 1)
	return err
}
