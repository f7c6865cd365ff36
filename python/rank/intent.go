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

// Disagreement is what all ranks get that call different operations. Nothing was moved, and they may go on.
type Disagreement string

func (d Disagreement) Error() string { return string(d) }

// Is makes it a transport.ErrMismatch.
func (Disagreement) Is(target error) bool { return target == transport.ErrMismatch }

// intent is what a rank is about to do. Ranks take the maximum of theirs before each operation, because a
// communicator compares neither shapes nor names, and idle ranks have to learn what the others sum.
type intent [7]int64

const (
	intentHash    = iota // of the description
	intentInverse        // its complement: the maxima are complements only if all hashes are equal
	intentKind
	intentType
	intentOp
	intentBytes
	intentIdle // 1 for a rank that has run out of data
)

// endOfStep stands for Generation.EndStep.
const endOfStep group.Kind = -1

func intentOf(about string, c group.Call) intent {
	h := fnv.New64a()
	h.Write([]byte(about))
	sum := int64(h.Sum64())
	return intent{sum, ^sum, int64(c.Kind), int64(c.Dst.Type), int64(c.Op), int64(len(c.Dst.Bytes)), 0}
}

// idling is the intent that yields to any other.
func idling() intent {
	const none = math.MinInt64
	return intent{none, none, none, none, none, none, 1}
}

func (i intent) kind() group.Kind { return group.Kind(i[intentKind]) }

// feasible says whether the ranks can go ahead whose maximum this is.
func (i intent) feasible() bool {
	op := kernels.Op(i[intentOp])
	takesZeros := i.kind() == endOfStep || i.kind() == group.Barrier || i.kind() == group.AllReduce && (op == kernels.Sum || op == kernels.Average)
	return i == idling() || i[intentHash] == ^i[intentInverse] && (i[intentIdle] == 0 || takesZeros)
}

// aboutBytes is how much of a description an error shows.
const aboutBytes = 400

// agree returns what all ranks are about to do, or a Disagreement that names two of them.
func agree(comm *collective.Comm, about string, own intent) (intent, error) {
	if err := comm.Lane(0).AllReduceNamed("before "+about, kernels.Of(own[:]), kernels.Max); err != nil || own.feasible() {
		return own, err
	}
	mine, all := make([]byte, aboutBytes), make([]byte, aboutBytes*comm.Size())
	copy(mine, about)
	if err := comm.AllGather(kernels.Of(all), kernels.Of(mine)); err != nil {
		return own, err
	}
	var said []string
	for text := range slices.Chunk(all, aboutBytes) {
		said = append(said, strings.ToValidUTF8(string(bytes.TrimRight(text, "\x00")), ""))
	}
	other := slices.IndexFunc(said, func(text string) bool { return text != said[0] })
	if other < 0 {
		return own, Disagreement("ranks disagree on the rest of " + said[0] + "…")
	}
	return own, Disagreement(fmt.Sprintf("ranks disagree: rank 0 is at %s, rank %d at %s; all have to call the same operations in the same order", said[0], other, said[other]))
}
