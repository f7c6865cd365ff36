package bundlecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/serving/quantize"
)

// quantizeFlags holds the flags of gorun bundle quantize.
type quantizeFlags struct {
	measureFlags
	to, output string
	calibrate  string
	drop       float64
}

func quantizeCommand() *cobra.Command {
	var o quantizeFlags
	cmd := &cobra.Command{
		Use: "quantize BUNDLE[:VERSION] --to KIND --test FILE -o BUNDLE", Short: "Quantize a model to float16 or int8", DisableFlagsInUseLine: true,
		Long: `Quantize a model version and add the result to another bundle. KIND is one of:
  float16       store the weights in 16 bits
  int8          run matrix multiplications and convolutions in 8 bits
  int8-static   like int8, with ranges calibrated on sample data
The size, latency and accuracy on --test are printed next to the original's.
Nothing is written if accuracy falls by more than --max-accuracy-drop.`,
		Example: "  gorun bundle quantize out/mnist --to int8 --test test.csv -o out/mnist-int8",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || o.to == "" || o.output == "" || o.test == "" {
				return launcher.Usage("bundle quantize: expected a bundle, --to, --test and -o; " +
					"usage: gorun bundle quantize BUNDLE --to KIND --test FILE -o BUNDLE")
			}
			if err := o.run(cmd.OutOrStdout(), args[0]); err != nil {
				return cli.Refuse("bundle quantize", err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.to, "to", "", "quantize to `KIND`: float16, int8 or int8-static")
	f.StringVarP(&o.output, "output", "o", "", "add the quantized model to the bundle in `DIR`")
	o.flags(f)
	f.StringVar(&o.calibrate, "calibrate", "", "calibrate int8-static on the samples in `FILE` (default: --test)")
	f.Float64Var(&o.drop, "max-accuracy-drop", 0.005, "fail if accuracy falls by more than `SHARE`")
	return cmd
}

func (o *quantizeFlags) run(w io.Writer, from string) (err error) {
	r := quantize.Request{Calibrate: o.calibrate, Drop: o.drop, Output: o.output}
	if r.Kind, err = quantize.Parse(o.to); err != nil {
		return err
	}
	if r.Trial, err = o.toTrial(); err != nil {
		return err
	}
	if o.drop < 0 || o.drop > 1 || o.drop != o.drop {
		return fmt.Errorf("--max-accuracy-drop %v: must be between 0 and 1", o.drop)
	}
	if r.Bundle, r.Version, err = resolveVersion(from, 1); err != nil {
		return err
	}
	return r.Make(func(all []quantize.Measured) error { return o.show(w, all) })
}
