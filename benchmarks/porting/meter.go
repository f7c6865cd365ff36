package main

import (
	"runtime"
	"syscall"
	"time"
)

// result holds the mean cost of a step. Times are in milliseconds.
type result struct {
	CPU         float64 `json:"cpu_ms"`
	Wall        float64 `json:"wall_ms"`
	RunAll      float64 `json:"run_all_ms,omitempty"`
	Allocations float64 `json:"allocations"`
}

// meter measures whole iterations of a loop, including the work of its iterator.
type meter struct {
	warmUp, minSteps int
	minTime          time.Duration

	calls       int
	began       time.Time
	cpu, runAll time.Duration
	allocations uint64
	result      result
}

// done must be called once per iteration. It reports whether the result is complete.
func (m *meter) done() bool {
	m.calls++
	steps := m.calls - m.warmUp
	if steps == 0 {
		m.allocations, m.cpu, m.runAll, m.began = allocations(), cpuTime(), 0, time.Now()
	}
	elapsed := time.Since(m.began)
	if steps < m.minSteps || elapsed < m.minTime {
		return false
	}
	perStep := func(d time.Duration) float64 { return d.Seconds() * 1000 / float64(steps) }
	m.result = result{
		CPU: perStep(cpuTime() - m.cpu), Wall: perStep(elapsed), RunAll: perStep(m.runAll),
		Allocations: float64(allocations()-m.allocations) / float64(steps),
	}
	return true
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for invalid arguments
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func allocations() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Mallocs
}
