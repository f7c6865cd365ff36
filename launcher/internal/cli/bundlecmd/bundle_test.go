package bundlecmd

import (
	"bytes"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/modelarg"
	"github.com/gorun-ml/gorun/launcher/internal/cli/runcmd"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/signature"
)

// execute runs a command in this process and returns its exit status and error line.
func execute(args ...string) (status int, line string) {
	env := new(cli.Env) // leaves the signals of the test process alone
	root := runcmd.Root(env, Commands)
	root.SetArgs(args)
	root.SetOut(io.Discard)
	err := root.Execute()
	if refusal := (*launcher.Refusal)(nil); errors.As(err, &refusal) {
		return refusal.Status, refusal.Text
	}
	if err != nil {
		return -1, err.Error()
	}
	return env.Status, ""
}

// writeScaler adds a version to a bundle. The model multiplies its input by a constant.
func writeScaler(dir string, by byte) (version int, err error) {
	value := []onnx.Dim{{Name: "rows"}, {Size: 1}}
	return bundle.Write(dir, bundle.Version{Model: &onnx.Model{
		Name:    "times",
		Inputs:  []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: value}},
		Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32, Shape: value}},
		Tensors: []onnx.Tensor{{Name: "by", Type: onnx.Int8, Shape: []int{1}, Data: []byte{by}}},
		Nodes:   []onnx.Node{{Op: "Mul", Name: "mul", In: []string{"x", "by"}, Out: []string{"y"}}},
	}})
}

// Each error is one line, and the exit status indicates whether a retry could help.
func TestErrorsAndExitStatuses(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"signed", "damaged"} {
		if _, err := writeScaler(name, 3); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile("damaged/README.md", []byte("another\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"release", "other"} {
		if err := signature.WriteKeys(name); err != nil {
			t.Fatal(err)
		}
	}
	if status, line := execute("bundle", "sign", "--key", "release.key", "signed"); status != 0 {
		t.Fatal(status, line)
	}
	const nowhere = "127.0.0.1:1" // nothing listens here
	for _, c := range []struct {
		status     int
		args, line string
	}{
		{64, "", "bundle: missing subcommand; usage: gorun bundle {add|verify|show|"},
		{64, "mend signed", "bundle: mend: want one of add|verify|show|"},
		{64, "add signed/1/model.onnx", "bundle add: expected a model and a bundle; usage: gorun bundle add MODEL.onnx BUNDLE"},
		{64, "add no.onnx new", "bundle add: open no.onnx: no such file or directory"},
		{64, "add signed/README.md new", "bundle add: signed/README.md: not an ONNX model"},
		{64, "add signed/1/model.onnx 3", "bundle add: bundle 3: the directory name is used as the model name, so it must consist of letters"},
		{64, "add --classes signed/README.md signed/1/model.onnx new", "bundle add: --classes: signed/README.md:2: empty class name"},
		{64, "add --classes release.pub signed/1/model.onnx new", "bundle add: --classes: release.pub has 4 names, but the model's outputs are y float32[rows,1]"},
		{64, "drop signed", "bundle drop: missing version; usage: gorun bundle drop BUNDLE:VERSION"},
		{64, "drop signed:1", "bundle drop: bundle signed has only version 1: remove the directory instead"},
		{64, "drop signed:2", "bundle drop: bundle signed has no version 2: it has [1]"},
		{64, "keygen", "bundle keygen: expected a key name; usage: gorun bundle keygen NAME"},
		{64, "keygen no/", "bundle keygen: expected a key name; usage: gorun bundle keygen NAME"},
		{64, "keygen release", "bundle keygen: release.key exists: choose another name"},
		{64, "keygen no/release", "bundle keygen: open no/release.key: no such file or directory"},
		{64, "sign signed", "bundle sign: expected --key and a bundle; usage: gorun bundle sign --key NAME.key BUNDLE..."},
		{64, "sign --key release.pub signed", "bundle sign: --key: release.pub holds no private EC key in PEM: create one with gorun bundle keygen NAME"},
		{64, "sign --key release.key no", "bundle sign: no holds no bundle"},
		{64, "sign --key release.key damaged", "bundle sign: bundle damaged: README.md does not match its checksum"},
		{64, "verify signed/README.md", "bundle verify: signed/README.md holds no bundle"},
		{64, "verify --key no.pub signed", "bundle verify: --key: open no.pub: no such file or directory"},
		{64, "verify --key release.key signed", "bundle verify: --key: release.key holds no public key in PEM"},
		{64, "verify --key other.pub signed", "bundle verify: bundle signed: its signature: made by the key "},
		{64, "push signed", "bundle push: expected a bundle and a destination; usage: gorun bundle push BUNDLE HOST/NAME:TAG"},
		{64, "push signed times:1", `bundle push: "times:1": want HOST/NAME:TAG, as in ghcr.io/me/digits:1`},
		{64, "push no " + nowhere + "/times:1", "bundle push: no holds no bundle"},
		{64, "push damaged " + nowhere + "/times:1", "bundle push: bundle damaged: README.md does not match its checksum"},
		{64, "push --key other.pub signed " + nowhere + "/times:1", "bundle push: bundle signed: its signature: made by the key "},
		{64, "pull", "bundle pull: expected one reference; usage: gorun bundle pull HOST/NAME:TAG [-o DIR]"},
		{64, "pull ghcr.io/times", `bundle pull: "ghcr.io/times": want HOST/NAME:TAG`},
		{64, "pull --key no.pub " + nowhere + "/times:1", "bundle pull: --key: open no.pub: no such file or directory"},
		{64, "pull " + nowhere + "/times:1 -o signed", "bundle pull: signed exists: choose another directory with -o, or replace what is there with --replace"},
		{64, "pull --replace " + nowhere + "/times:1 -o 3", "bundle pull: bundle 3: the directory name is used as the model name, so it must consist of letters"},
		{64, "image signed", "bundle image: expected a bundle and -o; usage: gorun bundle image BUNDLE -o {DIR|HOST/NAME:TAG}"},
		{64, "image signed -o signed", "bundle image: signed exists: remove it, or choose another directory"},
		{64, "image --gorun release.pub signed -o new", "bundle image: release.pub is not a Linux executable (bad magic number"},
		{64, "image --gorun no signed -o new", "bundle image: no is not a Linux executable (open no: no such file"},
		{64, "image damaged -o new", "bundle image: bundle damaged: README.md does not match its checksum"},
		{74, "push --plain-http signed " + nowhere + "/times:1", "bundle push: " + nowhere + "/times:1: "},
		{74, "pull " + nowhere + "/times:1", "bundle pull: " + nowhere + "/times:1: "},
		{64, "image signed -o " + nowhere + "/times", `bundle image: -o: "` + nowhere + `/times": want HOST/NAME:TAG`},
	} {
		status, line := execute(append([]string{"bundle"}, strings.Fields(c.args)...)...)
		if status != c.status || !strings.HasPrefix(line, c.line) || strings.Contains(line, "\n") {
			t.Errorf("bundle %s: status %d, %q; want %d, %q", c.args, status, line, c.status, c.line)
		}
	}
}

func TestAddKeepsModelUnchanged(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := writeScaler("times", 3); err != nil {
		t.Fatal(err)
	}
	const model = "times/1/model.onnx"
	if err := os.WriteFile("names.txt", []byte("\ufeffthree times\r\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if status, line := execute("bundle", "add", "--classes", "names.txt", model, "taken"); status != 0 {
			t.Fatal(status, line)
		}
	}
	want, err := os.ReadFile(model)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile("taken/2/model.onnx"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, %v; want the same %d", len(got), err, len(want))
	}
	d, err := bundle.Describe("taken", 2)
	err = errors.Join(err, bundle.Verify("taken"))
	if err != nil || !slices.Equal(d.Preprocessing.Labels, []string{"three times"}) || d.Provenance["file"] != "model.onnx" {
		t.Errorf("%+v, %v", d, err)
	}
}

// bundle diff counts the modules that only one version has, instead of listing them.
func TestDiffCountsUnsharedModules(t *testing.T) {
	var text strings.Builder
	modules := []bundle.Fact{{Name: "a", From: "v1"}, {Name: "b", From: "v1", To: "v2"}, {Name: "c", To: "v1"}, {Name: "d", To: "v1"}}
	err := showDifference(&text, bundle.Difference{Modules: modules})
	_, list, _ := strings.Cut(text.String(), "\n")
	want := "b        v1                      v2\nmodules  1 only in this version  2 only in this version\n"
	if err != nil || list != want {
		t.Errorf("%v\n%s\nwant\n%s", err, list, want)
	}
}

func TestShowAndDiffEscapeLineBreaks(t *testing.T) {
	const name = "two\nlines"
	ports, facts := []bundle.Port{{Name: name}}, []bundle.Fact{{Name: name, From: name, To: name}}
	d := bundle.Description{
		Model: name, Inputs: ports, Outputs: ports, Metrics: map[string]float64{name: 1}, Provenance: map[string]string{name: name},
		Baseline: []baseline.Distribution{{Name: name}},
	}
	var text strings.Builder
	err := errors.Join(showBundle(&text, d), showDifference(&text, bundle.Difference{From: d, To: d, Provenance: facts, Columns: facts}))
	if err != nil || strings.Contains(text.String(), "\nlines") || !strings.Contains(text.String(), `"two\nlines"`) {
		t.Errorf("%v\n%s\nwant every name on one line", err, &text)
	}
}

func TestImageOutputIsRegistryOrDirectory(t *testing.T) {
	for output, want := range map[string]bool{
		"ghcr.io/me/digits:1": true, "localhost/digits:1": true, "127.0.0.1:5000/digits:1": true, "host:5000/digits": true,
		"digits": false, "out/digits": false, "./ghcr.io/digits": false, "../a.b/digits": false, "/tmp/a.b/digits": false,
	} {
		if got := modelarg.InRegistry(output); got != want {
			t.Errorf("%s: %t, want %t", output, got, want)
		}
	}
}
