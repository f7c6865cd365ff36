package sweep

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Plan is what makes a sweep the one it is: the same plan goes on where it has ended.
type Plan struct {
	Program  string   `json:"program"`
	Args     []string `json:"args"`   // with ranges and lists
	Metric   string   `json:"metric"` // "loss", or a name that the program reports
	Maximize bool     `json:"maximize"`
	ASHA     string   `json:"asha"`    // FIRST:LAST or FIRST:LAST:FACTOR; "" lets all trials run to their end
	Sampler  string   `json:"sampler"` // one of Samplers
	Seed     uint64   `json:"seed"`
	NP       int      `json:"np"` // ranks that a trial begins with
}

// Bounds on a plan.
const (
	mostTrials = 10_000
	mostEpochs = 1_000_000
)

// id is the same for equal plans only.
func (p Plan) id() string {
	text, _ := json.Marshal(p) // words and numbers
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// folder is where a plan is kept unless its user says where.
func (p Plan) folder() string {
	name := strings.Trim(strings.TrimSuffix(filepath.Base(p.Program), filepath.Ext(p.Program)), "./")
	return filepath.Join("sweeps", strings.TrimPrefix(name+"-"+p.id()[:6], "-"))
}

// goal is the flag that names the metric.
func (p Plan) goal() string {
	if p.Maximize {
		return "--maximize " + p.Metric
	}
	return "--minimize " + p.Metric
}

// study begins the search of a plan, with so many trials at most.
func (p Plan) study(trials int) (*study, error) {
	switch {
	case trials < 1 || trials > mostTrials:
		return nil, fmt.Errorf("--trials %d: want 1 to %d", trials, mostTrials)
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

// parseRungs reads --asha: the epochs after which trials are compared. Without it there is one rung, of 0.
func parseRungs(text string) (rungs []int, factor int, err error) {
	if text == "" {
		return []int{0}, 3, nil
	}
	parts, n := strings.Split(text, ":"), [3]int{2: 3}
	for i, part := range parts[:min(len(parts), len(n))] {
		n[i], _ = strconv.Atoi(part) // 0 or too large otherwise
	}
	first, last, factor := n[0], n[1], n[2]
	if len(parts) > len(n) || first < 1 || last <= first || factor < 2 || max(last, factor) > mostEpochs {
		return nil, 0, fmt.Errorf("--asha %s: want the epochs of the first comparison and of the last, as in 1:27; 1:16:2 keeps the best half", text)
	}
	for epochs := int64(first); epochs < int64(last); epochs *= int64(factor) {
		rungs = append(rungs, int(epochs))
	}
	return append(rungs, last), factor, nil
}
