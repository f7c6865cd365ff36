package rank

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/python/group"
)

// A Disagreement is the error that all ranks get if they call different operations. No data was transferred, so the
// ranks may continue.
type Disagreement string

func (d Disagreement) Error() string { return string(d) }

// Is reports whether target is transport.ErrMismatch.
func (Disagreement) Is(target error) bool { return target == transport.ErrMismatch }

// An intent describes the collective operation that a rank is about to run. Before each operation, the ranks
// all-reduce their intents with Max. This detects mismatched calls, since a communicator checks neither shapes nor
// names. It also tells idle ranks, which have run out of data, what the other ranks are reducing.
type intent [7]int64

const (
	intentHash    = iota // hash of the description
	intentInverse        // complement of the hash; the maxima are complements only if all hashes are equal
	intentKind
	intentType
	intentOp
	intentBytes
	intentIdle // 1 for a rank that has run out of data
)

// endOfStep is a pseudo-operation that Generation.EndStep announces in place of a collective, to check that all
// ranks are at the end of a training step.
const endOfStep group.Kind = -1

func intentOf(about string, c group.Call) intent {
	h := fnv.New64a()
	h.Write([]byte(about))
	sum := int64(h.Sum64())
	return intent{sum, ^sum, int64(c.Kind), int64(c.Dst.Type), int64(c.Op), int64(len(c.Dst.Bytes)), 0}
}

// idling returns the intent of a rank that has run out of data. Its operation fields have the minimum value, so
// that an all-reduce with Max yields the operation of the other ranks.
func idling() intent {
	const none = math.MinInt64
	return intent{none, none, none, none, none, none, 1}
}

func (i intent) kind() group.Kind { return group.Kind(i[intentKind]) }

// feasible reports whether the ranks can run their next operation, given that i is the elementwise maximum of their
// intents. All active ranks must have the same operation. If some ranks are idle, it must be one to which they can
// contribute zeros.
func (i intent) feasible() bool {
	op := kernels.Op(i[intentOp])
	takesZeros := i.kind() == endOfStep || i.kind() == group.Barrier || i.kind() == group.AllReduce && (op == kernels.Sum || op == kernels.Average)
	return i == idling() || i[intentHash] == ^i[intentInverse] && (i[intentIdle] == 0 || takesZeros)
}

// aboutBytes is the number of bytes of an operation's description that ranks exchange to build a Disagreement
// error.
const aboutBytes = 400

// agree checks that all ranks of comm are about to run the same operation, by all-reducing their intents. own is
// this rank's intent, and about describes it. agree returns the combined intent, or a Disagreement that names two
// conflicting ranks.
func agree(comm *collective.Comm, about string, own intent) (intent, error) {
	if err := comm.Lane(0).AllReduceNamed("before "+about, kernels.Of(own[:]), kernels.Max); err != nil || own.feasible() {
		return own, err
	}
	mine, all := make([]byte, aboutBytes), make([]byte, aboutBytes*comm.Size())
	copy(mine, about)
	if err := comm.AllGather(kernels.Of(all), kernels.Of(mine)); err != nil {
		return own, err
	}
	var calls []string
	for text := range slices.Chunk(all, aboutBytes) {
		calls = append(calls, strings.ToValidUTF8(string(bytes.TrimRight(text, "\x00")), ""))
	}
	other := slices.IndexFunc(calls, func(text string) bool { return text != calls[0] })
	if other < 0 {
		return own, Disagreement("ranks disagree on the rest of " + calls[0] + "…")
	}
	return own, Disagreement(fmt.Sprintf("ranks disagree: rank 0 is at %s, rank %d at %s; "+
		"all ranks must call the same operations in the same order", calls[0], other, calls[other]))
}
