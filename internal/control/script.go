package control

import "syscall"

// This file has the parts of the protocol for PyTorch scripts (Trainer, Lightning, DDP and FSDP2) that recover
// without a restart. Such a script starts as a gang, and joins the job at its training call.

// Environment variables of such scripts.
const (
	// BackendVariable is BackendGorun if every script must use gorun's torch.distributed backend, and BackendAuto if
	// only Trainer and Lightning scripts must.
	BackendVariable = "GORUN_BACKEND"
	BackendGorun    = "gorun"
	BackendAuto     = "auto"
	// KeepRanksVariable is set to "true" by a rank before it joins the job. See rendezvous.Member.KeepRanks.
	KeepRanksVariable = "GORUN_KEEP_RANKS"
	// StandbyVariable is StandbySpare in a process that was started after such a rank has joined. The process must
	// join the job to learn its rank before it runs code that depends on the rank.
	StandbyVariable = "GORUN_STANDBY"
	StandbySpare    = "spare"
)

// TraceSignal makes such a script print its Python stack. It is SIGRTMIN+7 on Linux with glibc. The script registers
// a handler for it before it joins the job.
const TraceSignal = syscall.Signal(41)

// A Raised error is an exception of the script. It ends the job without restarts, with status 1.
type Raised string

func (e Raised) Error() string { return string(e) }

// A StateLost error says which private state was lost with all ranks that held it. All ranks drop their snapshots
// and return it from their training function. The job then resumes from its latest checkpoint.
type StateLost string

func (e StateLost) Error() string { return string(e) }
