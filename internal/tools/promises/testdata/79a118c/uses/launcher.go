// Package uses has what programs may know of package launcher where other packages hold it now:
// each name, field and method, and of what type it is.
package uses

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/joblist"
)

var (
	_ string                                                                                                                          = launcher.Account{}.Job
	_ float64                                                                                                                         = launcher.Account{}.Started
	_ float64                                                                                                                         = launcher.Account{}.Seconds
	_ uint64                                                                                                                          = launcher.Account{}.Generations
	_ int                                                                                                                             = launcher.Account{}.Steps
	_ int                                                                                                                             = launcher.Account{}.RanksLost
	_ int                                                                                                                             = launcher.Account{}.HostsLost
	_ int                                                                                                                             = launcher.Account{}.Stalls
	_ float64                                                                                                                         = launcher.Account{}.Repair
	_ int                                                                                                                             = launcher.Account{}.Checkpoints
	_ int                                                                                                                             = launcher.Account{}.Resizes
	_ uint64                                                                                                                          = launcher.Account{}.Missed
	_ bool                                                                                                                            = launcher.Account{}.Ended
	_ *int                                                                                                                            = launcher.Account{}.Status
	_ string                                                                                                                          = launcher.Account{}.End
	_ string                                                                                                                          = launcher.Account{}.Flight
	_                                                                                                                                 = launcher.Account{}.Events
	_ func(jobs []launcher.Found, others []launcher.Found) []launcher.Found                                                           = launcher.Add
	_ func(ctx context.Context, f launcher.Found, signals <-chan os.Signal, stdout *os.File, stderr *os.File) (status int, err error) = launcher.Attach
	_ int                                                                                                                             = launcher.Cause{}.Rank
	_ string                                                                                                                          = launcher.Cause{}.Host
	_                                                                                                                                 = launcher.Cause{}.Kind
	_ string                                                                                                                          = launcher.Cause{}.Detail
	_ int                                                                                                                             = launcher.Cause{}.Step
	_ int                                                                                                                             = launcher.Cause{}.Times
	_ int                                                                                                                             = launcher.Cause{}.PID
	_ []string                                                                                                                        = launcher.Cause{}.Stderr
	_ func() string                                                                                                                   = new(launcher.Cause).String
	_ func(ctx context.Context, f launcher.Found, host string, undo bool, by string, stdout *os.File, stderr *os.File) error          = launcher.Drain
	_ func(ctx context.Context, f launcher.Found, follow bool, asJSON bool, stdout io.Writer, stderr io.Writer) error                 = launcher.Events
	_ func(ctx context.Context, host string, args []string) ([]byte, error)                                                           = launcher.Examination(nil)
	_ func(ctx context.Context, environ []string) launcher.Health                                                                     = launcher.Examine
	_ func(ctx context.Context, names []string, bind string, ask launcher.Examination) (launcher.Survey, error)                       = launcher.ExamineHosts
	_ func(ctx context.Context, f launcher.Found, asJSON bool, w io.Writer) error                                                     = launcher.Explain
	_ func(runtime string) ([]launcher.Found, error)                                                                                  = launcher.FindHere
	_ joblist.Entry                                                                                                                   = launcher.Found{}.Entry
	_ string                                                                                                                          = launcher.Found{}.Host
	_ bool                                                                                                                            = launcher.Found{}.Here
	_ string                                                                                                                          = launcher.Health{}.Host
	_ string                                                                                                                          = launcher.Health{}.OS
	_ string                                                                                                                          = launcher.Health{}.Arch
	_ int                                                                                                                             = launcher.Health{}.Cores
	_ int                                                                                                                             = launcher.Health{}.UsableCores
	_ uint64                                                                                                                          = launcher.Health{}.MemoryBytes
	_ uint64                                                                                                                          = launcher.Health{}.FreeMemoryBytes
	_ uint64                                                                                                                          = launcher.Health{}.SharedBytes
	_ uint64                                                                                                                          = launcher.Health{}.FreeSharedBytes
	_ uint64                                                                                                                          = launcher.Health{}.OpenFiles
	_ uint64                                                                                                                          = launcher.Health{}.Processes
	_ uint64                                                                                                                          = launcher.Health{}.LockedBytes
	_ int                                                                                                                             = launcher.Health{}.MostRanks
	_ []string                                                                                                                        = launcher.Health{}.GPUs
	_ string                                                                                                                          = launcher.Health{}.Device
	_ string                                                                                                                          = launcher.Health{}.Engine
	_ string                                                                                                                          = launcher.Health{}.Ports
	_ bool                                                                                                                            = launcher.Health{}.Loopback
	_ string                                                                                                                          = launcher.Health{}.Go
	_ float64                                                                                                                         = launcher.Health{}.Now
	_ *launcher.Way                                                                                                                   = launcher.Health{}.Way
	_ []string                                                                                                                        = launcher.Health{}.Problems
	_ func(w io.Writer, asJSON bool) error                                                                                            = new(launcher.Health).Write
	_ string                                                                                                                          = launcher.HostHealth{}.Name
	_ *launcher.Health                                                                                                                = launcher.HostHealth{}.Health
	_ float64                                                                                                                         = launcher.HostHealth{}.Skew
	_ []string                                                                                                                        = launcher.HostHealth{}.Problems
	_ launcher.Found                                                                                                                  = launcher.JobState{}.Found
	_ []launcher.RankState                                                                                                            = launcher.JobState{}.Ranks
	_                                                                                                                                 = launcher.JobState{}.Keepers
	_ bool                                                                                                                            = launcher.JobState{}.Outside
	_ func(dir string) ([]launcher.JobState, error)                                                                                   = launcher.Jobs
	_ bool                                                                                                                            = launcher.LogOptions{}.Follow
	_ *int                                                                                                                            = launcher.LogOptions{}.Rank
	_ *int                                                                                                                            = launcher.LogOptions{}.Last
	_ func(ctx context.Context, f launcher.Found, o launcher.LogOptions, stdout io.Writer, stderr io.Writer) error                    = launcher.Logs
	_ func(jobs []launcher.Found, name string) []launcher.Found                                                                       = launcher.Match
	_ float64                                                                                                                         = launcher.Metrics{}.T
	_ uint64                                                                                                                          = launcher.Metrics{}.Generation
	_ int                                                                                                                             = launcher.Metrics{}.Size
	_ int                                                                                                                             = launcher.Metrics{}.Step
	_ int                                                                                                                             = launcher.Metrics{}.Epoch
	_ *float64                                                                                                                        = launcher.Metrics{}.Loss
	_ float64                                                                                                                         = launcher.Metrics{}.GradNorm
	_ int                                                                                                                             = launcher.Metrics{}.Samples
	_ float64                                                                                                                         = launcher.Metrics{}.ComputeMS
	_ float64                                                                                                                         = launcher.Metrics{}.CommMS
	_ float64                                                                                                                         = launcher.Metrics{}.InputMS
	_ float64                                                                                                                         = launcher.Metrics{}.WaitMS
	_ float64                                                                                                                         = launcher.Metrics{}.OptimizerMS
	_ float64                                                                                                                         = launcher.Metrics{}.SaveMS
	_ float64                                                                                                                         = launcher.Metrics{}.OtherMS
	_ *int                                                                                                                            = launcher.Metrics{}.Slowest
	_ bool                                                                                                                            = launcher.Metrics{}.Skipped
	_ func(jobs []launcher.Found, name string) (launcher.Found, error)                                                                = launcher.Pick
	_ string                                                                                                                          = launcher.RankState{}.Job
	_ int                                                                                                                             = launcher.RankState{}.Rank
	_ string                                                                                                                          = launcher.RankState{}.Host
	_ int                                                                                                                             = launcher.RankState{}.PID
	_ uint64                                                                                                                          = launcher.RankState{}.Generation
	_ int                                                                                                                             = launcher.RankState{}.Step
	_ int                                                                                                                             = launcher.Refusal{}.Status
	_ string                                                                                                                          = launcher.Refusal{}.Text
	_ []string                                                                                                                        = launcher.Refusal{}.Lines
	_ func() string                                                                                                                   = new(launcher.Refusal).Error
	_ func(ctx context.Context, f launcher.Found, ranks int, by string, stdout *os.File, stderr *os.File) error                       = launcher.Resize
	_ func(ctx context.Context, found []launcher.Found) ([]launcher.JobState, error)                                                  = launcher.States
	_ func(ctx context.Context, f launcher.Found, now bool, by string, stdout *os.File, stderr *os.File) error                        = launcher.Stop
	_ []launcher.HostHealth                                                                                                           = launcher.Survey(nil)
	_ func() bool                                                                                                                     = new(launcher.Survey).OK
	_ func(w io.Writer, asJSON bool) error                                                                                            = new(launcher.Survey).Write
	_ func(text string) *launcher.Refusal                                                                                             = launcher.Usage
	_ string                                                                                                                          = launcher.Verdict{}.Job
	_ bool                                                                                                                            = launcher.Verdict{}.OK
	_ int                                                                                                                             = launcher.Verdict{}.Status
	_ *launcher.Cause                                                                                                                 = launcher.Verdict{}.Cause
	_ uint64                                                                                                                          = launcher.Verdict{}.Generations
	_ int                                                                                                                             = launcher.Verdict{}.Steps
	_ float64                                                                                                                         = launcher.Verdict{}.Seconds
	_ float64                                                                                                                         = launcher.Verdict{}.Started
	_ int                                                                                                                             = launcher.Verdict{}.Restarts
	_ string                                                                                                                          = launcher.Verdict{}.Saved
	_ string                                                                                                                          = launcher.Verdict{}.Resume
	_ string                                                                                                                          = launcher.Verdict{}.Summary
	_ string                                                                                                                          = launcher.Verdict{}.Flight
	_ func() string                                                                                                                   = new(launcher.Verdict).Line
	_ string                                                                                                                          = launcher.Way{}.To
	_ string                                                                                                                          = launcher.Way{}.From
	_ string                                                                                                                          = launcher.Way{}.Interface
	_ int                                                                                                                             = launcher.Way{}.MTU
	_ string                                                                                                                          = launcher.Way{}.Error
	_ func(ctx context.Context, addr string) *launcher.Way                                                                            = launcher.WayTo
	_ func(w io.Writer, jobs []launcher.JobState, asJSON bool, now time.Time) error                                                   = launcher.WriteJobs
)
