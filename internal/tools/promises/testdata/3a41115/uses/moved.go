// Package uses checks the public names whose types are declared in internal packages that have moved since the release.
package uses

import (
	"io"

	"github.com/rs/zerolog"

	"github.com/gorun-ml/gorun/launcher/cgroup"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var (
	_ func(string) cgroup.Group                 = cgroup.Own
	_ func(string, string, string) cgroup.Group = cgroup.Of
	_ func(cgroup.Group) *cgroup.Memory         = cgroup.MemoryOf
	_ func() *cgroup.Memory                     = cgroup.OwnMemory
	_ interface {
		Processors() float64
		Memory() (limit, free uint64)
	} = cgroup.Group{}
	_ interface {
		Kills() (int64, bool)
		Claim(int64) bool
		Limit() int64
	} = &cgroup.Memory{}
)

var (
	_ = []string{journal.Manner{}.Style.Format, journal.Manner{}.Style.Level}
	_ interface {
		Check() error
		ForMachines() bool
		To(io.Writer) zerolog.Logger
	} = journal.Manner{}.Style
)

var (
	_ = []worker.Cut{{Whole: []int{2}, Axis: 0, Blocks: 1, From: 0, To: 1}, checkpoint.Part{}.Cut, checkpoint.Piece{}.Cut, nn.Built{}.Cuts[""]}
	_ = []interface{ Cuts() []worker.Cut }{worker.Splittable(nil), &model.Model{}}
	_ interface {
		Full() bool
		IsZero() bool
		Equal(worker.Cut) bool
		Before(int) int
		Outer() int
		Length() int
		Inner() int
		Shape() []int
		Check() error
		Take(whole []float32) []float32
		Put(part, whole []float32)
	} = worker.Cut{}
	_ = worker.Cut.Runs
)

var (
	_ func(*pretrained.File) pretrained.Traits = (*pretrained.File).Family

	_ = pretrained.Traits{Type: "", Writes: true, Vocabulary: 1, Places: 1, Pad: 0, Ends: []int{}, Labels: []string{}, Image: nn.Shape{}}
)
