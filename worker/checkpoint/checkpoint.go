// Package checkpoint writes and reads distributed checkpoints in a directory or an object store. Every read is
// verified, so it either returns exactly what was written or fails. Start with [Open] and [Archive.Latest].
//
// A checkpoint has a safetensors file for each rank, which holds that rank's share of the state, and a manifest.
// The manifest is written after all files are durable:
//
//	step-000000120/
//	  model-00001-of-00002.4bd1a09e77c2-1-90d2f5c1aa3e.safetensors   whole tensors, and ranges of tensors
//	  model-00002-of-00002.4bd1a09e77c2-1-07be1c2d44f0.safetensors
//	  manifest.json                             the run that wrote the files, and the SHA-256 of each
//	  manifest-77b0c1d2e3f4.json                the manifest of another run's files, if there are any
//
// A file's name includes the ID of the job that wrote it, that job's generation and a prefix of the file's
// checksum. (A job starts a new generation whenever its set of ranks changes.) A file that a manifest lists is
// therefore never overwritten with different contents. A checkpoint exists only once it has a manifest. If writers
// are killed at any point, the newest valid checkpoint is either the previous one or the new one.
//
// If a model is sharded, each rank writes the shards that it holds. Readers still see whole tensors.
package checkpoint

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/gorun-ml/gorun/kernels"
)

// A Tensor is a named array. Data holds the elements in row-major order.
type Tensor struct {
	Name  string
	Shape []int
	Data  kernels.Vector
}

// Meta identifies the job that wrote a checkpoint and its training progress.
type Meta struct {
	Job         string
	Run         string // unique ID of the job, of digits and lower-case letters
	Lineage     string // the run that this job continues; "" if it started from scratch
	Generation  uint64
	Ranks       int
	Step, Epoch int
	Seed        uint64
	Model       string // digest of the model's names, shapes and types
	Extra       map[string]string
	Divided     bool // the state was sharded across the ranks
}

// ExportFailureNote is the key in Meta.Extra for the reason why a checkpoint's network can't be exported.
const ExportFailureNote = "export.failure"

// Sentinel errors. A read error wraps one of these, or an *IOError if the storage failed. A write error wraps an
// *IOError or the context's cause.
var (
	// ErrNone means that there is no checkpoint at all.
	ErrNone = errors.New("no checkpoint")
	// ErrDamaged means that a file is corrupt or incomplete.
	ErrDamaged = errors.New("corrupt or incomplete")
	// ErrNewer means that a checkpoint has a newer format than this program supports.
	ErrNewer = errors.New("written by a newer gorun")
	// ErrFenced means that the job has continued with a new set of ranks (a new generation), without this writer.
	ErrFenced = errors.New("the job has continued without this generation")
	// ErrMismatch means that a checkpoint's tensors don't match the current model.
	ErrMismatch = errors.New("from another model")
)

// An IOError reports a failed or denied operation on a disk or an object store.
type IOError struct {
	What  string // the operation, such as "checkpoint of step 120 in /data/run"
	Bytes int64  // total size of the write; 0 if unknown
	Err   error
}

// Error describes the failure. If the disk is full, it includes the space needed.
func (e *IOError) Error() string {
	if isFull(e.Err) {
		needs := ""
		if e.Bytes > 0 {
			needs = fmt.Sprintf(" needs %d bytes", e.Bytes)
		}
		return fmt.Sprintf("%s%s: %v: free some space or choose another directory", e.What, needs, e.Err)
	}
	return fmt.Sprintf("%s: %v", e.What, e.Err)
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// Unwrap returns the underlying error.
func (e *IOError) Unwrap() error { return e.Err }
