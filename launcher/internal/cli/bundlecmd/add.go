package bundlecmd

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/predict"
)

// addFlags holds the flags of gorun bundle add.
type addFlags struct {
	classes string
	engine  modelarg.Engine
}

func addCommand() *cobra.Command {
	var o addFlags
	cmd := &cobra.Command{
		Use: "add [--classes FILE] MODEL.onnx BUNDLE", Short: "Import an ONNX model into a bundle", DisableFlagsInUseLine: true,
		Long: `Add an ONNX model from another framework, such as PyTorch or scikit-learn, to a
bundle as its next version, creating the bundle if necessary. Weights stored in
external files next to the model are included. Nothing is written if the model
cannot be served.`,
		Example: "  gorun bundle add --classes names.txt resnet18.onnx models/resnet18",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return launcher.Usage("bundle add: expected a model and a bundle; usage: gorun bundle add MODEL.onnx BUNDLE")
			}
			made, err := o.run(args[0], args[1])
			if err != nil {
				return cli.Refuse("bundle add", err)
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), made)
			return err
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.classes, "classes", "", "read the model's class names from `FILE`, one per line, in order")
	o.engine.AddFlag(f)
	return cmd
}

// run adds the ONNX model at path file to the bundle in dir as a new version, and returns a summary to print.
func (o *addFlags) run(file, dir string) (string, error) {
	if err := bundle.CheckName(dir); err != nil {
		return "", err
	}
	open, err := o.engine.Opener(launcher.Processors())
	if err != nil {
		return "", err
	}
	v, err := bundle.Foreign(file)
	if err != nil {
		return "", err
	}
	e, err := open(v.File)
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	takes, answers := bundle.Ports(e.Inputs()), bundle.Ports(e.Outputs())
	classes := bundle.Classes(v.Model)
	if o.classes != "" {
		if classes, err = readClasses(o.classes); err != nil {
			return "", fmt.Errorf("--classes: %w", err)
		}
		if !matchesClasses(e.Outputs(), classes) {
			return "", fmt.Errorf("--classes: %s has %d names, but the model's outputs are %s", o.classes, len(classes), formatPorts(answers))
		}
	}
	if len(classes) > 0 && matchesClasses(e.Outputs(), classes) {
		v.Preprocessing = &bundle.Preprocessing{Labels: classes}
	}
	number, err := bundle.Write(dir, v)
	if err != nil {
		return "", err
	}
	made := fmt.Sprintf("%s, version %d, takes %s and returns %s", dir, number, formatPorts(takes), formatPorts(answers))
	if before, now := inputs(dir, number-1), inputs(dir, number); before != "" && before != now {
		made += fmt.Sprintf("\nversion %d takes %s: clients that request no version now get the new one "+
			"(gorun bundle drop %s:%d removes it)", number-1, before, dir, number)
	}
	return made, nil
}

// inputs describes the model's inputs in the given version of the bundle in dir. It returns "" if that version does
// not exist.
func inputs(dir string, number int) string {
	d, err := bundle.Describe(dir, number)
	if err != nil {
		return ""
	}
	return formatPorts(d.Inputs)
}

// matchesClasses reports whether any of a model's outputs can hold the scores of the classes: its last dimension is
// len(classes) or dynamic, or it is a single logit or probability and there are two classes.
func matchesClasses(outputs []serving.Spec, classes []string) bool {
	return slices.ContainsFunc(outputs, func(s serving.Spec) bool {
		last := len(s.Shape) - 1
		return last > 0 && (s.Shape[last] == len(classes) || s.Shape[last] < 0) ||
			len(classes) == 2 && predict.NewChooser(classes, []serving.Spec{s}) != nil && predict.NewChooser(nil, []serving.Spec{s}) == nil
	})
}

// readClasses reads class names from a file, one per line.
func readClasses(file string) ([]string, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if raw, err = text.Decode(raw); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	names := strings.Split(strings.TrimRight(string(raw), " \t\r\n"), "\n")
	for i, name := range names {
		if names[i] = text.Clean(name); names[i] == "" {
			return nil, fmt.Errorf("%s:%d: empty class name", file, i+1)
		}
	}
	return names, nil
}

func formatPorts(ports []bundle.Port) string {
	said := make([]string, len(ports))
	for i, p := range ports {
		said[i] = p.String()
	}
	return strings.Join(said, ", ")
}
