// Command views measures the overhead of monitoring integrations such as TensorBoard and MLflow. It reports the
// launcher's CPU time per step with none of them, with each one, and with all. It requires Linux.
//
//	views [-repeat N] GORUN [FLAGS] PROGRAM [ARGS...]
//
// An in-process server stands in for MLflow, an OpenTelemetry collector and a webhook. It accepts every request.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// A setup is the gorun flags and environment variables that enable some integrations.
type setup struct {
	name       string
	flags, env []string
}

// setups returns the setups to compare: no integration, each one alone, and all together. Run history counts as an
// integration. It is enabled only in the setups that set a state directory.
func setups(server, dir string) []setup {
	each := []setup{
		{"kept runs", nil, []string{"XDG_STATE_HOME=" + dir}},
		{"notify", []string{"--notify", server}, nil},
		{"TensorBoard", []string{"--tensorboard", dir}, nil},
		{"MLflow", nil, []string{"MLFLOW_TRACKING_URI=" + server}},
		{"OpenTelemetry", nil, []string{"OTEL_EXPORTER_OTLP_ENDPOINT=" + server}},
		{"page", []string{"--listen", "127.0.0.1:0"}, nil},
	}
	all := setup{name: "all"}
	for _, s := range each {
		all.flags, all.env = append(all.flags, s.flags...), append(all.env, s.env...)
	}
	return slices.Concat([]setup{{name: "none"}}, each, []setup{all})
}

func main() {
	repeat := flag.Int("repeat", 5, "number of jobs per row; the median is reported")
	flag.Parse()
	if flag.NArg() < 2 || *repeat < 1 {
		fmt.Fprintln(os.Stderr, "usage: views [-repeat N] GORUN [FLAGS] PROGRAM [ARGS...]")
		os.Exit(2)
	}
	if err := measure(flag.Args(), *repeat); err != nil {
		fmt.Fprintln(os.Stderr, "views:", err)
		os.Exit(1)
	}
}

// measure runs all setups concurrently, because the cost of a step depends on the machine's load.
func measure(command []string, repeat int) error {
	dir, err := os.MkdirTemp("", "views")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	server := httptest.NewServer(http.HandlerFunc(handleAll))
	defer server.Close()
	all := setups(server.URL, dir)
	micros, rates, more := make([][]float64, len(all)), make([][]float64, len(all)), make([][]float64, len(all))
	for round := range repeat {
		fmt.Fprintf(os.Stderr, "round %d of %d\n", round+1, repeat)
		var jobs sync.WaitGroup
		errs := make([]error, len(all))
		for i, s := range all {
			jobs.Go(func() {
				cost, rate, err := s.run(command, filepath.Join(dir, s.name+".json"))
				micros[i], rates[i], errs[i] = append(micros[i], cost), append(rates[i], rate), err
			})
		}
		jobs.Wait()
		for i, s := range all {
			if errs[i] != nil {
				return fmt.Errorf("%s: %w", s.name, errs[i])
			}
			more[i] = append(more[i], micros[i][round]-micros[0][round])
		}
	}
	fmt.Println("| views | steps/s | launcher, µs a step | more than none | least to most |\n|---|---|---|---|---|")
	for i, s := range all {
		fmt.Printf("| %s | %.0f | %.1f | %+.1f | %+.1f to %+.1f |\n",
			s.name, median(rates[i]), median(micros[i]), median(more[i]), slices.Min(more[i]), slices.Max(more[i]))
	}
	return nil
}

func median(x []float64) float64 { return slices.Sorted(slices.Values(x))[len(x)/2] }

// handleAll responds to MLflow requests with a fixed run, and to all other requests with an empty body.
func handleAll(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the client sees any error
	if strings.Contains(r.URL.Path, "/mlflow/") {
		fmt.Fprint(w, `{"experiment":{"experiment_id":"0"},"run":{"info":{"run_id":"1","experiment_id":"0"}}}`)
	}
}

// run runs one job. Any warning is an error, because it means that an integration did not do its work.
func (s setup) run(command []string, verdict string) (microsAStep, stepsASecond float64, err error) {
	var said strings.Builder
	cmd := exec.Command(command[0], slices.Concat([]string{"--log-level", "warn", "--verdict", verdict}, s.flags, command[1:])...)
	cmd.Env, cmd.Stderr = append([]string{"PATH=" + os.Getenv("PATH")}, s.env...), &said
	if err := cmd.Start(); err != nil {
		return 0, 0, err
	}
	used, err := ownTime(cmd.Process.Pid)
	if err := errors.Join(err, cmd.Wait()); err != nil || said.Len() > 0 {
		return 0, 0, fmt.Errorf("%v: %s", err, &said)
	}
	var v struct{ Steps, Seconds float64 }
	text, err := os.ReadFile(verdict)
	if err := errors.Join(err, json.Unmarshal(text, &v)); err != nil {
		return 0, 0, err
	}
	return float64(used/time.Microsecond) / v.Steps, v.Steps / v.Seconds, nil
}
