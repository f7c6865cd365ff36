package dist

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"math"
	"reflect"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
	G "gorgonia.org/gorgonia"
)

// Loss reports this rank's loss for the progress line and the metrics, and returns the mean over all ranks.
// Call it in the loop, on all ranks. The loss is a float32, a float64, or a G.Value or *G.Node of one element.
func (j *Job) Loss(loss any) float64 {
	j.checkCollective("job.Loss")
	if j.loop == nil {
		j.refuse("job.Loss was called outside a loop over job.Batches: use job.Mean and job.Report there, with a name such as train_loss")
	}
	value, ok := scalarValue(loss)
	if !ok {
		j.refuse("job.Loss got a %T that is not a scalar: pass the mean loss, after the machine has run", loss)
	}
	p, weight := &j.loop.pass, 1.0
	if p.padding {
		weight = 0
	}
	p.outcome.Loss, p.outcome.Weight = j.mean(call{Kind: callLoss}, value, weight), 1
	return p.outcome.Loss
}

// Mean returns the weighted mean of value over all ranks. A value with weight 0 is ignored, even if it is NaN. All
// ranks must call Mean with the same name, inside or outside a loop.
//
// The job records the result under that name, and returns it again to a process that is Replaying. Early stopping
// and schedules that depend on it therefore survive failures and resumes.
func (j *Job) Mean(name string, value, weight float64) float64 {
	j.checkCollective("job.Mean")
	if !(weight >= 0) || math.IsInf(weight, 0) {
		j.refuse("job.Mean(%q) got the weight %v: want a finite number that is not negative, such as the number of samples", name, weight)
	}
	return j.mean(call{callMean, name}, value, weight)
}

func (j *Job) mean(c call, value, weight float64) float64 {
	data, ok := j.share(c, func(s session) ([]byte, error) {
		sums := append(s.operands.sums[:0], 0, weight)
		if weight > 0 {
			sums[0] = value * weight
		}
		err := s.comm.AllReduce(kernels.Of(sums), kernels.Sum)
		if j.loop == nil && s.Size() < j.size {
			s.Log("warning: the mean %q has the values of only %d of %d ranks, because a rank was lost and not replaced", c.Name, s.Size(), j.size)
		}
		return binary.LittleEndian.AppendUint64(reserve(j.snapshot.journal.memory(), 8), math.Float64bits(sums[0]/sums[1])), err
	})
	if !ok {
		return value
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(data))
}

// Broadcast sets the variable that pointer points to, on all ranks, to its value on rank 0. The variable can have
// any type that encoding/gob supports. All ranks must call Broadcast, inside or outside a loop.
//
// As with Mean, a process that is Replaying gets the original value. Every value that is broadcast outside a loop is
// therefore stored in all later checkpoints. For weights, use Keep.
func (j *Job) Broadcast(pointer any) {
	j.checkCollective("job.Broadcast")
	target := reflect.ValueOf(pointer)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		j.refuse("job.Broadcast got a %T: want a pointer to a variable", pointer)
	}
	// As the field of a struct, the value may be a nil pointer.
	box := reflect.New(reflect.StructOf([]reflect.StructField{{Name: "Value", Type: target.Type().Elem()}})).Elem()
	box.Field(0).Set(target.Elem())
	var own bytes.Buffer
	if err := gob.NewEncoder(&own).EncodeValue(box); err != nil {
		j.refuse("job.Broadcast cannot encode a %T: %v", pointer, err)
	}
	data, ok := j.share(call{callBroadcast, target.Type().Elem().String()}, func(s session) ([]byte, error) {
		if j.loop == nil && j.snapshot.roster.present[0] != 0 {
			return nil, errRank0Lost
		}
		return transfer.Bytes(s.comm, 0, own.Bytes())
	})
	if !ok {
		return
	}
	box.SetZero() // gob leaves out zero values
	if err := gob.NewDecoder(bytes.NewReader(data)).DecodeValue(box.Addr()); err != nil {
		j.refuse("job.Broadcast cannot decode the job's %T: %v: resume with the same program", pointer, err)
	}
	target.Elem().Set(box.Field(0))
}

// share returns the result of the collective function f, or its recorded result if this process is replaying. It
// reports false if a discarded repetition of a pass makes a call that the pass did not make.
func (j *Job) share(c call, f func(session) ([]byte, error)) (data []byte, ok bool) {
	j.join()
	if j.replaying() {
		if data, ok = takeResult(&j.recorded, c); !ok && j.loop == nil {
			j.refuse("after loop %d, this process %v, but the job did not: resume with the same program and flags, "+
				"or skip the new call if job.Replaying()", j.loops, c)
		}
		return data, ok
	}
	r, ok := j.exchange(signal{call: c}, func(s session, _ signals) error {
		data, err := f(s)
		if err == nil {
			j.record(result{Call: c, Data: data})
		}
		return err
	})
	return r.Data, ok
}

// scalarValue converts an argument of Loss to float64.
func scalarValue(x any) (float64, bool) {
	switch x := x.(type) {
	case float32:
		return float64(x), true
	case float64:
		return x, true
	case *G.Node:
		if x != nil {
			return scalarValue(x.Value())
		}
	case G.Value:
		narrow, wide := inside.Floats(x)
		if len(narrow) == 1 {
			return float64(narrow[0]), true
		}
		if len(wide) == 1 {
			return wide[0], true
		}
	}
	return 0, false
}
