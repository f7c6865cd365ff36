package layers

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// linked lists the modules that each program may link. A new machine must compile them all before the first
// training step. An extra import costs every user seconds, and gorgonia costs half a minute.
var linked = []struct {
	program, tags string
	modules       []string
}{
	// A network built from layers does not need gorgonia.
	{"./examples/fashion", "train", trainingModules},
	// A program may run without gorun, so it finds its own credentials for object stores.
	{"./examples/fashion", "", slices.Concat(trainingModules, credentialModules)},
	// make train builds the program and the launcher.
	{"./examples/mnist", "train", slices.Concat(trainingModules, gorgoniaModules)},
	{"./launcher/gorun", "train", []string{
		"github.com/antithesishq/antithesis-sdk-go", "github.com/klauspost/compress", "github.com/minio/highwayhash",
		"github.com/nats-io/jwt/v2", "github.com/nats-io/nats-server/v2", "github.com/nats-io/nats.go", "github.com/nats-io/nkeys",
		"github.com/nats-io/nuid", "github.com/spf13/cobra", "github.com/spf13/pflag",
		"github.com/rs/zerolog", "github.com/mattn/go-colorable", "github.com/mattn/go-isatty", // for gorun's own output
		"golang.org/x/crypto", "golang.org/x/sync", "golang.org/x/sys", "golang.org/x/term", "golang.org/x/time",
	}},
}

// trainingModules are the modules that the worker and model export need.
var trainingModules = []string{
	"github.com/klauspost/compress", "github.com/nats-io/nats.go", "github.com/nats-io/nkeys", "github.com/nats-io/nuid",
	"golang.org/x/crypto", "golang.org/x/sys", "google.golang.org/protobuf",
}

// credentialModules are the cloud providers' credential libraries, which the train build tag excludes.
var credentialModules = []string{
	"cloud.google.com/go/compute/metadata", "golang.org/x/oauth2", "github.com/aws/smithy-go", awsSDK, awsSDK + "/config",
	awsSDK + "/credentials", awsSDK + "/feature/ec2/imds", awsSDK + "/internal/configsources", awsSDK + "/internal/endpoints/v2",
	awsSDK + "/internal/v4a", awsSDK + "/service/internal/accept-encoding", awsSDK + "/service/internal/presigned-url",
	awsSDK + "/service/signin", awsSDK + "/service/sso", awsSDK + "/service/ssooidc", awsSDK + "/service/sts",
}

const awsSDK = "github.com/aws/aws-sdk-go-v2"

// gorgoniaModules are gorgonia and what it imports.
var gorgoniaModules = []string{
	"gorgonia.org/dawson", "gorgonia.org/gorgonia", "gorgonia.org/tensor", "gorgonia.org/vecf32", "gorgonia.org/vecf64",
	"github.com/apache/arrow/go/arrow", "github.com/awalterschulze/gographviz", "github.com/chewxy/hm", "github.com/chewxy/math32",
	"github.com/gogo/protobuf", "github.com/golang/protobuf", "github.com/google/flatbuffers", "github.com/leesper/go_rng",
	"github.com/pkg/errors", "github.com/xtgo/set", "go4.org/unsafe/assume-no-moving-gc", "golang.org/x/xerrors", "gonum.org/v1/gonum",
}

func TestWhatProgramsLink(t *testing.T) {
	for _, c := range linked {
		list := exec.Command("go", "list", "-deps", "-buildvcs=false", "-tags", c.tags, "-f", "{{with .Module}}{{.Path}} {{$.ImportPath}}{{end}}", c.program)
		list.Dir = moduleRoot
		list.Env = append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			t.Fatalf("go list %s: %v", c.program, err)
		}
		var reported []string
		for line := range strings.Lines(string(out)) {
			dependency, pkg, _ := strings.Cut(strings.TrimSpace(line), " ")
			if dependency == "" || dependency == module || slices.Contains(c.modules, dependency) || slices.Contains(reported, dependency) {
				continue
			}
			reported = append(reported, dependency)
			t.Errorf("%s links %s through %s: remove the import, or add the module to the list with a reason", c.program, dependency, pkg)
		}
	}
}

// The rows of linked for make train are valid only if both of its builds use the tag.
func TestMakeTrainHasTheTag(t *testing.T) {
	_, recipe, _ := strings.Cut(readFile(t, "Makefile"), "\ntrain:")
	recipe, _, _ = strings.Cut(recipe, "\n\n")
	for _, line := range strings.Split(recipe, "\n\t")[1:] {
		if !strings.Contains(line, "-tags train") && !strings.Contains(line, "-tags=train") {
			t.Errorf("make train builds without the tag train: %s", line)
		}
	}
}
