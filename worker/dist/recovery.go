package dist

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
)

// status tells the other ranks how far a process is.
type status struct {
	Snapshot [3]int64 // step, loop and serial number
	Journal  [2]int64 // ranks and length
	Rank     int64
	Attached bool
}

func compareStatus(a, b status) int {
	return cmp.Or(slices.Compare(a.Snapshot[:], b.Snapshot[:]), slices.Compare(a.Journal[:], b.Journal[:]))
}

// synchronize gives all ranks the newest snapshot and the longest journal that any of them has, at the start of the
// job and after each membership change. It returns a communicator in the order of the program's ranks, so that sums
// are rounded as before a failure. The caller must close it unless it is the session's own. It is collective.
func (sn *snapshot) synchronize(s *worker.Session) (*collective.Comm, error) {
	s.Waiting(true)
	defer s.Waiting(false)
	c, p := s.Comm(), sn.progress
	all, err := transfer.AllGather(c, status{
		Snapshot: [3]int64{int64(p.Step), int64(p.Loop), int64(p.Serial)},
		Journal:  [2]int64{int64(sn.journal.Ranks), int64(len(sn.journal.Results))},
		Rank:     int64(sn.roster.rank), Attached: sn.attached,
	})
	if err != nil {
		return nil, err
	}
	oldest, newest := slices.MinFunc(all, compareStatus), slices.MaxFunc(all, compareStatus)
	if err := sn.copyFrom(c, slices.Index(all, newest), oldest.Snapshot != newest.Snapshot); err != nil {
		return nil, err
	}
	if p := sn.progress; p.Resumed && p.ImplicitRanks != 0 && p.ImplicitRanks != len(all) {
		return nil, worker.BadInput(fmt.Errorf("the checkpoint is from %d ranks that called solver.Step outside job.Batches, "+
			"so its position means nothing on %d: resume with -np %[1]d", p.ImplicitRanks, len(all)))
	}
	if p := sn.progress; p.Implicit && p.Step > 0 && slices.ContainsFunc(all, func(other status) bool { return other.Rank == noRank }) {
		s.Log("new processes repeat the program's batches up to step %d, without applying them", p.Step)
	}
	had, working, order := make([]int, len(all)), make([]bool, len(all)), make([]int, len(all))
	for i, other := range all {
		had[i], working[i], order[i] = int(other.Rank), other.Attached && other.Snapshot == newest.Snapshot, i
	}
	ranks := assignRanks(had, working, cmp.Or(sn.journal.Ranks, len(all)))
	sn.attached, sn.roster.rank, sn.roster.present = working[c.Rank()], ranks[c.Rank()], slices.Sorted(slices.Values(ranks))
	if !slices.IsSorted(ranks) {
		slices.SortFunc(order, func(a, b int) int { return ranks[a] - ranks[b] })
		if c, err = c.Sub(order); err != nil {
			return nil, err
		}
	}
	if sn.journal.Ranks == 0 {
		sn.roster.compact(c, sn.progress.Loop)
	}
	return c, nil
}

// copyFrom replaces the journal with root's, and the snapshot as well if whole is set. If it fails, nothing has
// changed. It is collective.
func (sn *snapshot) copyFrom(c *collective.Comm, root int, whole bool) error {
	type header struct {
		Progress progress
		Journal  journal // without the results' data
		Sizes    []worldSize
	}
	h := header{sn.progress, sn.journal, sn.roster.sizes}
	h.Journal.Results = slices.Clone(sn.journal.Results)
	var tensors []worker.Tensor
	for i, r := range sn.journal.Results {
		tensors = append(tensors, bytesTensor("journal", r.Data))
		h.Journal.Results[i].Data = nil
	}
	if whole {
		if err := sn.live.resident.DownloadSaved(); err != nil {
			return err
		}
		tensors = append(append(tensors, bytesTensor(historyName, sn.history.encoded)), sn.tensors...)
	}
	h, err := transfer.Value(c, root, h)
	if err != nil {
		return err
	}
	if tensors, err = transfer.Tensors(c, root, tensors); err != nil || c.Rank() == root {
		return err
	}
	for i := range h.Journal.Results {
		h.Journal.Results[i].Data, tensors = tensors[0].Data.Bytes, tensors[1:]
	}
	if whole {
		history, err := parseHistory(tensors[0].Data.Bytes)
		if err != nil {
			return err
		}
		sn.progress, sn.history, sn.tensors = h.Progress, history, tensors[1:]
	}
	sn.journal, sn.roster.sizes = h.Journal, h.Sizes
	return nil
}
