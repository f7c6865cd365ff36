// Package checkpoint keeps a job's state so that what is read back is either exactly what was
// written or refused.
//
// A checkpoint has a file for each rank, which holds its share of the state's bytes, and a
// manifest, which is written when all of them are durable:
//
//	step-000000120/
//	  model-00001-of-00002.4bd1a09e77c2-1-90d2f5c1aa3e.safetensors   tensors, and rows of tensors
//	  model-00002-of-00002.4bd1a09e77c2-1-07be1c2d44f0.safetensors
//	  manifest.json                             whose they are, and the SHA-256 of each
//	  manifest-77b0c1d2e3f4.json                the same of another run's files, if there are any
//
// A file's name has the run and the generation that it is of and a part of its digest, so
// nobody ever writes other bytes over a file that a manifest vouches for. Without a manifest
// there is no checkpoint. Whatever kills writers, at any byte, the newest checkpoint that
// verifies is the previous one or the new one.
//
// Where a model is divided, ranks write the cuts that they hold. Readers see whole tensors all the same.
package checkpoint

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/gorun-ml/gorun/kernels"
)

// Tensor is named memory. Data is the elements in row-major order.
type Tensor struct {
	Name  string
	Shape []int
	Data  kernels.Vector
}

// Meta says where in a job's life a checkpoint was taken.
type Meta struct {
	Job         string
	Run         string // digits and lower-case letters that no other job has
	Lineage     string // the run that this one continues; "" for a Run that began anew
	Generation  uint64
	Ranks       int
	Step, Epoch int
	Seed        uint64
	Model       string // digest of the model's names, shapes and types
	Extra       map[string]string
	Divided     bool // its ranks held different parts of the state
}

// ExportFailureNote is the key of Meta.Extra that says why a checkpoint's network can't be exported.
const ExportFailureNote = "export.failure"

// What callers branch on. Errors of reading wrap one of these or, where the disk itself
// failed, an *IOError; errors of writing wrap an *IOError or the context's cause.
var (
	// ErrNone means that there is no checkpoint at all.
	ErrNone = errors.New("no checkpoint")
	// ErrDamaged means that a file isn't what its writer wrote.
	ErrDamaged = errors.New("altered or torn")
	// ErrNewer means that a checkpoint has a format that this program does not know yet.
	ErrNewer = errors.New("written by a newer gorun")
	// ErrFenced means that the job goes on without those who wrote it.
	ErrFenced = errors.New("the job has gone on without this generation")
	// ErrMismatch means that tensors aren't those of the model at hand.
	ErrMismatch = errors.New("from another model")
)

// IOError is a disk, or an object store, that failed or refused.
type IOError struct {
	What  string // what was being done: "checkpoint of step 120 in /data/run"
	Bytes int64  // what a write needed in all; 0 if nobody knows
	Err   error
}

// Error says what failed and, where the disk is full, how much room is needed.
func (e *IOError) Error() string {
	if isFull(e.Err) {
		needs := ""
		if e.Bytes > 0 {
			needs = fmt.Sprintf(" needs %d bytes", e.Bytes)
		}
		return fmt.Sprintf("%s%s: %v: free some or choose another folder", e.What, needs, e.Err)
	}
	return fmt.Sprintf("%s: %v", e.What, e.Err)
}

func isFull(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

// Unwrap is the disk's own error.
func (e *IOError) Unwrap() error { return e.Err }
