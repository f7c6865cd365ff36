package sweep

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/launcher/view"
)

// A Plan holds the settings that identify a sweep. Running the same plan again resumes the sweep.
type Plan struct {
	Program  string   `json:"program"`
	Args     []string `json:"args"`   // the program's arguments, including ranges and lists
	Metric   string   `json:"metric"` // "loss", or a name that the program reports
	Maximize bool     `json:"maximize"`
	ASHA     string   `json:"asha"`    // FIRST:LAST or FIRST:LAST:FACTOR; "" runs every trial to completion
	Sampler  string   `json:"sampler"` // one of Samplers
	Seed     uint64   `json:"seed"`
	NP       int      `json:"np"` // initial number of ranks per trial
}

// Upper limits on --trials and on the epochs in --asha.
const (
	maxTrials = 10_000
	maxEpochs = 1_000_000
)

// id returns a hash that identifies the plan.
func (p Plan) id() string {
	text, _ := json.Marshal(p) // cannot fail: Plan has only strings, numbers and booleans
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// masked returns the plan as it is stored and compared. A new token therefore continues the same sweep.
func (p Plan) masked() Plan {
	space, _ := parseSpace(p.Args) // an invalid plan has no dimensions
	p.Args = space.mask(p.Args)
	return p
}

// mask masks the secrets in a program's arguments. A flag that is searched is not a secret, whatever its name.
func (s space) mask(args []string) []string {
	masked := view.Masked(args)
	for _, d := range s.dims {
		masked[d.at] = args[d.at]
	}
	return masked
}

// defaultDir returns the sweep's default directory. Versions before 0.4.0 name it after the unmasked plan.
func (p Plan) defaultDir() string {
	if _, err := os.Stat(p.folder()); err == nil {
		return p.folder()
	}
	return p.masked().folder()
}

// folder returns a directory that is named after the plan.
func (p Plan) folder() string {
	name := strings.Trim(strings.TrimSuffix(filepath.Base(p.Program), filepath.Ext(p.Program)), "./")
	return filepath.Join("sweeps", strings.TrimPrefix(name+"-"+p.id()[:6], "-"))
}

// goal returns the --minimize or --maximize flag, with its metric.
func (p Plan) goal() string {
	if p.Maximize {
		return "--maximize " + p.Metric
	}
	return "--minimize " + p.Metric
}

// study validates the plan and returns the initial state of its search, which runs at most the given number of
// trials.
func (p Plan) study(trials int) (*study, error) {
	switch {
	case trials < 1 || trials > maxTrials:
		return nil, fmt.Errorf("--trials %d: want 1 to %d", trials, maxTrials)
	case !slices.Contains(Samplers(), p.Sampler):
		return nil, fmt.Errorf("--sampler %s: want one of %s", p.Sampler, strings.Join(Samplers(), ", "))
	}
	rungs, factor, err := parseRungs(p.ASHA)
	if err != nil {
		return nil, err
	}
	space, err := parseSpace(p.Args)
	if err != nil {
		return nil, err
	}
	return &study{Plan: p, space: space, rungs: rungs, factor: factor, most: int(min(float64(trials), space.size())), tried: map[string]bool{}}, nil
}

// parseRungs parses --asha. It returns the rungs, which are the epochs at which trials are compared, and the
// reduction factor: one in factor trials is promoted from each rung. Without --asha, there is a single rung, 0.
func parseRungs(text string) (rungs []int, factor int, err error) {
	if text == "" {
		return []int{0}, 3, nil
	}
	parts, n := strings.Split(text, ":"), [3]int{2: 3}
	for i, part := range parts[:min(len(parts), len(n))] {
		n[i], _ = strconv.Atoi(part) // an invalid number yields 0 or a huge value, which is rejected below
	}
	first, last, factor := n[0], n[1], n[2]
	if len(parts) > len(n) || first < 1 || last <= first || factor < 2 || max(last, factor) > maxEpochs {
		return nil, 0, fmt.Errorf("--asha %s: want the epochs of the first and last comparison, as in 1:27; 1:16:2 keeps the best half", text)
	}
	for epochs := int64(first); epochs < int64(last); epochs *= int64(factor) {
		rungs = append(rungs, int(epochs))
	}
	return append(rungs, last), factor, nil
}
