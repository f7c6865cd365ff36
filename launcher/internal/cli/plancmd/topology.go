package plancmd

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/topology"
)

// maxDrawn is the largest number of ranks that gorun topology displays.
const maxDrawn = 1024

// topologyFlags holds the flags of gorun topology.
type topologyFlags struct {
	ranks, hosts int
	operation    string
	algorithm    string
	network      string
	bytes        string
	root         int
	svg          string
	pipeline     pipeline
}

func topologyCommand() *cobra.Command {
	p := &topologyFlags{}
	cmd := &cobra.Command{
		Use: "topology [flags]", Short: "Show a collective's or pipeline's schedule and predicted time",
		Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Long: `Show the messages that ranks exchange in each step of a collective operation,
and the operation's predicted time. With --pipeline, show the schedule of each
pipeline-parallel stage instead.`,
		Example: "  gorun topology -np 8 --hosts 2",
		RunE:    func(cmd *cobra.Command, _ []string) error { return p.show(cmd) },
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.IntVarP(&p.ranks, "np", "n", 4, "use `N` ranks; also -np")
	f.IntVar(&p.hosts, "hosts", 1, "spread the ranks over `N` hosts")
	f.StringVar(&p.operation, "operation", topology.AllReduce.String(), "collective `NAME`: "+strings.Join(operations(), ", "))
	f.StringVar(&p.algorithm, "algorithm", "", "algorithm `NAME` (default: the fastest by predicted time)")
	f.StringVar(&p.bytes, "bytes", "1MiB", "`SIZE` of the data, such as 4096, 64KiB or 16MiB")
	f.IntVar(&p.root, "root", 0, "root `RANK`, for operations that have one")
	f.StringVar(&p.network, "network", "10g", "`NETWORK` between hosts: 1g, 10g or loopback")
	p.pipeline.flags(f)
	f.StringVar(&p.svg, "svg", "", "write an SVG diagram to `FILE` instead of printing text")
	return cmd
}

// operations returns the names of the collective operations that can be shown.
func operations() []string {
	seen := map[topology.Kind]bool{}
	var names []string
	for _, n := range topology.Algorithms() {
		if !seen[n.Kind] {
			seen[n.Kind] = true
			names = append(names, n.Kind.String())
		}
	}
	return names
}

// A figure is a schedule that gorun topology displays, of a collective operation or of a pipeline. It can be
// rendered as text or as SVG.
type figure interface {
	Title() string
	Describe(out io.Writer) error
	DrawSVG(out io.Writer) error
}

// operation adapts the schedule of a collective operation to the figure interface.
type operation struct{ topology.Picture }

func (o operation) Describe(out io.Writer) error { return topology.Describe(out, o.Picture) }
func (o operation) DrawSVG(out io.Writer) error  { return topology.DrawSVG(out, o.Picture) }

func (p *topologyFlags) show(cmd *cobra.Command) error {
	picture, err := p.picture(cmd.Flags())
	if err != nil {
		return launcher.Usage(err.Error())
	}
	if p.svg == "" {
		return picture.Describe(cmd.OutOrStdout())
	}
	f, err := os.Create(p.svg)
	if err != nil {
		return cli.Refuse("--svg", err)
	}
	err = picture.DrawSVG(f)
	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}
	if err != nil {
		return cli.Refuse("--svg", err)
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: drawn to %s\n", picture.Title(), p.svg)
	return err
}

func (p *topologyFlags) picture(f *pflag.FlagSet) (figure, error) {
	if err := p.pipeline.check(f); err != nil {
		return nil, err
	}
	switch {
	case p.ranks < 1 || p.ranks > maxDrawn:
		return nil, fmt.Errorf("-np %d: want 1 to %d ranks", p.ranks, maxDrawn)
	case p.hosts < 1 || p.hosts > p.ranks:
		return nil, fmt.Errorf("--hosts %d: want 1 to %d, the number of ranks", p.hosts, p.ranks)
	}
	bytes, err := parseBytes(p.bytes)
	if err != nil {
		return nil, err
	}
	links, err := topology.Network(p.network)
	if err != nil {
		return nil, fmt.Errorf("--network %s: %w", p.network, err)
	}
	world := topology.Uniform(p.ranks, p.hosts)
	if f.Changed("pipeline") {
		if !f.Changed("bytes") {
			bytes = 0 // assume free communication, as the papers do
		}
		return p.pipeline.price(world, bytes, links)
	}
	for _, n := range topology.Algorithms() {
		if n.Kind.String() == p.operation {
			picture, err := topology.NewPicture(world, topology.Collective{Kind: n.Kind, Root: p.root}, p.algorithm, bytes, links)
			return operation{picture}, err
		}
	}
	return nil, fmt.Errorf("--operation %s: want one of %s", p.operation, strings.Join(operations(), ", "))
}

// parseBytes parses a size: an integer with an optional KiB, MiB or GiB suffix.
func parseBytes(s string) (int64, error) {
	number, factor := strings.TrimSpace(s), int64(1)
	for unit, f := range map[string]int64{"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30} {
		if rest, ok := strings.CutSuffix(number, unit); ok {
			number, factor = strings.TrimSpace(rest), f
			break
		}
	}
	n, err := strconv.ParseInt(number, 10, 64)
	if err != nil || n < 1 || n > (1<<40)/factor {
		return 0, fmt.Errorf("--bytes %s: want a size such as 4096, 64KiB or 16MiB, up to 1024GiB", s)
	}
	return n * factor, nil
}
