package checkpoint

import (
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/internal/storage/location"
	"github.com/gorun-ml/gorun/internal/storage/store"
)

const stepPrefix = "step-"

func stepName(step int) string { return fmt.Sprintf(stepPrefix+"%09d", step) }

// parseStep returns the step number in a checkpoint directory's name, such as step-000000120. It is the inverse of
// stepName.
func parseStep(name string) (step int, ok bool) {
	digits, ok := strings.CutPrefix(name, stepPrefix)
	step, err := strconv.Atoi(digits)
	return step, ok && err == nil && step >= 0 && stepName(step) == name
}

// Split splits the path of a checkpoint into the address of its archive and its step. ok is false if address does
// not name a checkpoint.
func Split(address string) (archive string, step int, ok bool) {
	address = strings.TrimRight(location.Path(address), "/")
	at := strings.LastIndex(address, "/") + 1
	if step, ok = parseStep(address[at:]); !ok || store.IsAddress(address) && strings.Count(address, "/") == 2 {
		return "", 0, false
	}
	if archive = strings.TrimRight(address[:at], "/"); archive == "" {
		archive = address[:at] + "."
	}
	return archive, step, true
}

// A Try identifies one attempt to write a checkpoint: the job's ID (Meta.Run), its generation, which advances
// whenever the job's set of ranks changes, and the training step.
type Try struct {
	Run        string
	Generation uint64
	Step       int
}

// partName is the parsed name of a checkpoint file: its number, the file count, the writing job's ID and generation
// (see Try), and a checksum prefix. Because the name includes the checksum, rewriting a file of the same name
// always writes the same contents.
type partName struct {
	number, of int
	run        string
	generation uint64
	sum        string // a prefix of the file's SHA-256
}

// sumDigits is the number of hex digits of the checksum in a file name.
const sumDigits = 12

func (p partName) String() string {
	return fmt.Sprintf("model-%05d-of-%05d.%s-%d-%s.safetensors", p.number, p.of, p.run, p.generation, p.sum)
}

func parsePart(name string) (p partName, ok bool) {
	middle, ok := strings.CutPrefix(name, "model-")
	middle, end := strings.CutSuffix(middle, ".safetensors")
	numbers, try, dot := strings.Cut(middle, ".")
	number, of, count := strings.Cut(numbers, "-of-")
	run, try, dash := strings.Cut(try, "-")
	generation, sum, second := strings.Cut(try, "-")
	if !ok || !end || !dot || !count || !dash || !second || !validRun(run) || len(sum) != sumDigits || !validRun(sum) {
		return partName{}, false
	}
	var e1, e2, e3 error
	p.run, p.sum = run, sum
	p.number, e1 = strconv.Atoi(number)
	p.of, e2 = strconv.Atoi(of)
	p.generation, e3 = strconv.ParseUint(generation, 10, 64)
	return p, e1 == nil && e2 == nil && e3 == nil && p.number >= 1 && p.number <= p.of && p.String() == name
}

// validRun reports whether a run ID is valid in a file name.
func validRun(run string) bool {
	return run != "" && len(run) <= 64 && !strings.ContainsFunc(run, func(r rune) bool { return !(r >= 'a' && r <= 'z' || r >= '0' && r <= '9') })
}

// objectName returns the storage name of a file in a step directory.
func objectName(step int, file string) string { return path.Join(stepName(step), file) }

// parseObject splits a storage name such as step-000000120/manifest.json into its step and file name. It is the
// inverse of objectName.
func parseObject(name string) (step int, file string, ok bool) {
	dir, file, ok := strings.Cut(name, "/")
	step, isStep := parseStep(dir)
	return step, file, ok && isStep
}
