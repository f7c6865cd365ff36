package main

import (
	"fmt"
	"io"
	"slices"
	"strconv"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// A serial program retries overlap after 2, 4, 8, … steps, and then sends its gradients twice. The timed steps lie
// between the retries near steps 16 and 32.
const (
	overlapWarmUp = 19
	overlapSteps  = 10
)

// backwardShare estimates the backward pass's share of RunAll: two of each layer's three matrix multiplications.
const backwardShare = 2.0 / 3

// compareOverlap prints the step times of two ranks on a link of mbits Mbit/s. If mbits is 0, it chooses the speed at
// which the all-reduce takes as long as the backward pass.
func (r runner) compareOverlap(w io.Writer, mbits float64) error {
	job := func(ranks string, flags ...string) command {
		return append(command{
			r.gorun, "-np", ranks, "--threads", "1", "--transport", "tcp",
			r.program, "-model", "deep", "-variant", "machine-f32", "-steps", strconv.Itoa(overlapSteps),
		}, flags...)
	}
	// Two independent jobs load the cores and the memory as two ranks do, but don't communicate.
	independent := append(command{"sh", "-c", `"$@" >/dev/null & "$@"; status=$?; wait $! && exit $status`, "sh"}, job("1")...)
	if mbits <= 0 {
		results, err := r.interleave(independent)
		if err != nil {
			return err
		}
		mbits = gradientMbits(models["deep"]) / (backwardShare * results[0].RunAll / 1000)
	}
	results, err := r.interleave(independent, job("2").onLink(mbits), job("2", "-serial").onLink(mbits), job("2", "-serial"))
	if err != nil {
		return err
	}
	// An unlimited link leaves the CPU time of TCP and the wait for the slower rank, which busy cores can't hide.
	compute, overlapped, serial, unlimited := results[0].Wall, results[1].Wall, results[2].Wall, results[3].Wall
	saved := serial - overlapped
	fmt.Fprintln(w, "link_mbits,estimated_backward_ms,no_communication_ms,unlimited_link_ms,overlap_ms,no_overlap_ms,"+
		"fraction_hidden,fraction_of_link_time_hidden")
	fmt.Fprintf(w, "%.0f,%.1f,%.1f,%.1f,%.1f,%.1f,%.2f,%.2f\n",
		mbits, backwardShare*results[0].RunAll, compute, unlimited, overlapped, serial, saved/(serial-compute), saved/(serial-unlimited))
	return nil
}

// gradientMbits returns the size of the gradients, which is what each of two ranks sends in an all-reduce.
func gradientMbits(m model) float64 {
	elements := 0
	for _, p := range m.build(G.NewGraph(), tensor.Float32, m.batch).Params {
		elements += p.Shape().TotalSize()
	}
	return float64(elements) * 32 / 1e6
}

// onLink returns a command that runs c in a new network namespace, whose loopback interface carries mbits Mbit/s per
// direction. Both directions share one queue, which therefore has twice that rate.
func (c command) onLink(mbits float64) command {
	script := fmt.Sprintf(`ip link set lo up && tc qdisc add dev lo root tbf rate %.0fkbit burst 128k limit 32m && exec "$@"`, 2000*mbits)
	return slices.Concat(command{"unshare", "--map-root-user", "--net", "sh", "-c", script, "sh"}, c)
}
