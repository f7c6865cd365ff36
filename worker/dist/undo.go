package dist

import (
	"encoding/binary"
	"slices"

	"github.com/gorun-ml/gorun/worker"
)

// The code after a loop may read what the last pass has computed, such as its loss. A process that repeats that pass
// must therefore start from the weights before its update. A snapshot at the end of a loop has an undo record for each
// updated weight: the loop's number in 8 bytes, followed by the previous value.

// undoRecords returns the records for the snapshot that ends the loop. An implicit loop keeps the records of the
// weights that it has not updated, because one forward pass may serve several solvers.
func (l *loop) undoRecords() (records []worker.Tensor) {
	previous, updated := indexByName(l.job.snapshot.tensors), map[*variable]bool{}
	for _, p := range l.pass.updated {
		updated[p.variable] = true
	}
	number := binary.LittleEndian.AppendUint64(nil, uint64(l.number))
	for _, v := range l.job.state.byName {
		name := undoPrefix + v.Name
		switch record, ok := previous[name]; {
		case updated[v]:
			records = append(records, bytesTensor(name, slices.Concat(number, previous[v.Name].Data.Bytes)))
		case ok && l.kind == implicit:
			records = append(records, record)
		}
	}
	return records
}

// undoUpdates reverts the last update of each of the program's weights, if that was in the given loop or later.
func (sn *snapshot) undoUpdates(loop int) {
	records := indexByName(sn.withPrefix(undoPrefix))
	for _, v := range sn.live.variables {
		record := records[undoPrefix+v.Name].Data.Bytes
		if len(record) == 8+len(v.Data.Bytes) && binary.LittleEndian.Uint64(record) >= uint64(loop) {
			copy(v.Data.Bytes, record[8:])
		}
	}
}

// redoUpdates stands in for a solver in a repeated pass: it gives params their values from the snapshot.
func (sn *snapshot) redoUpdates(params []parameter) {
	tensors := indexByName(sn.tensors)
	for _, p := range params {
		copy(p.Data.Bytes, tensors[p.Name].Data.Bytes)
	}
}
