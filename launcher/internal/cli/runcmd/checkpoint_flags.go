package runcmd

import (
	"errors"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// intervalValue is the value of --checkpoint-every: a number of steps or a duration.
type intervalValue struct {
	c   *control.Checkpointing
	set *bool
}

var errEvery = errors.New("want a number of steps, such as 500, or a duration, such as 5m")

func (e intervalValue) Set(text string) error {
	*e.set = true
	if steps, err := strconv.Atoi(text); err == nil {
		e.c.Every, e.c.Interval = steps, 0
		return nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return errEvery
	}
	e.c.Every, e.c.Interval = 0, d
	return nil
}

func (e intervalValue) String() string {
	if e.c == nil {
		return ""
	}
	if e.c.Interval > 0 {
		return e.c.Interval.String()
	}
	return strconv.Itoa(e.c.Every)
}

func (intervalValue) Type() string { return "STEPS|TIME" }

// resumeValue is the optional value of --resume: the name of a run or of a job.
type resumeValue struct{ c *control.Checkpointing }

func (r resumeValue) Set(text string) error {
	if on, err := strconv.ParseBool(text); err == nil {
		r.c.Resume, r.c.Run = on, ""
		return nil
	}
	if text == "" {
		return errors.New("want a run listed by gorun checkpoints, or --resume without a value for the latest run")
	}
	r.c.Resume, r.c.Run = true, text
	return nil
}

func (r resumeValue) String() string {
	if r.c == nil {
		return ""
	}
	return r.c.Run
}

// Type returns "bool" so that the help shows the flag without a value.
func (resumeValue) Type() string { return "bool" }
