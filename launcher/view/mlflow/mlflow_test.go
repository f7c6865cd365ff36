package mlflow

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
)

// tracker is a fake MLflow server with one experiment and MLflow's limits. scripts/interop/views tests against the real
// server.
type tracker struct {
	*httptest.Server
	t         *testing.T
	variables map[string]string
	warnings  []string

	mu            sync.Mutex
	fault         func(route string) int // HTTP status to fail with; negative to fail after processing the request
	experiment    string
	runs          int
	status, login string
	artifacts     string
	params, tags  map[string]string
	files         map[string]string
	steps         map[string][]int
}

func newTracker(t *testing.T) *tracker {
	s := &tracker{t: t, artifacts: "mlflow-artifacts:/7/r1/artifacts", params: map[string]string{}, tags: map[string]string{}, files: map[string]string{}, steps: map[string][]int{}}
	s.Server = httptest.NewServer(s)
	t.Cleanup(s.Close)
	s.variables = map[string]string{"MLFLOW_TRACKING_URI": s.URL + "/prefix/", "MLFLOW_EXPERIMENT_NAME": "a&b"}
	return s
}

func (s *tracker) disturb(fault func(route string) int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = fault
}

func (s *tracker) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.login = r.Header.Get("Authorization")
	route, status := strings.TrimPrefix(r.URL.Path, "/prefix/api/2.0/mlflow"), 0
	if s.fault != nil {
		status = s.fault(route)
	}
	var answer object
	if status <= 0 {
		answer = s.serve(route, r, body)
	}
	switch {
	case status != 0:
		w.WriteHeader(max(status, -status))
	case answer["error_code"] != nil:
		w.WriteHeader(http.StatusNotFound)
	}
	json.NewEncoder(w).Encode(answer)
}

func (s *tracker) serve(route string, r *http.Request, body []byte) object {
	if name, ok := strings.CutPrefix(route, "-artifacts/artifacts/7/r1/artifacts/"); ok && r.Method == http.MethodPut {
		s.files[name] = string(body)
		return nil
	}
	var q struct {
		Name, Status string
		Params, Tags []pair
		Metrics      []metric
	}
	json.Unmarshal(body, &q)
	if len(body) > 1e6 || len(q.Params) > 100 || len(q.Tags) > 100 || len(q.Params)+len(q.Tags)+len(q.Metrics) > 1000 {
		s.t.Errorf("a request has %d bytes, %d parameters, %d tags and %d metrics", len(body), len(q.Params), len(q.Tags), len(q.Metrics))
	}
	for _, p := range q.Params {
		if was, ok := s.params[p.Key]; ok && was != p.Value || !valid(p.Key) {
			s.t.Errorf("the parameter %q would be refused", p.Key)
		}
		s.params[p.Key] = p.Value
	}
	for _, tag := range q.Tags {
		s.tags[tag.Key] = tag.Value
	}
	for _, m := range q.Metrics {
		s.steps[m.Key] = append(s.steps[m.Key], m.Step)
	}
	pairs := func(m map[string]string) (all []pair) {
		for key, value := range m {
			all = append(all, pair{key, value})
		}
		return all
	}
	run := object{"info": object{"run_id": "r1", "artifact_uri": s.artifacts}, "data": object{"tags": pairs(s.tags), "params": pairs(s.params)}}
	switch route {
	case "/experiments/get-by-name":
		if r.FormValue("experiment_name") != s.experiment {
			return object{"error_code": "RESOURCE_DOES_NOT_EXIST"}
		}
		return object{"experiment": object{"experiment_id": "7"}}
	case "/experiments/create":
		s.experiment = q.Name
		return object{"experiment_id": "7"}
	case "/runs/create":
		s.runs++
	case "/runs/update":
		s.status = q.Status
	case "/runs/search":
		return object{"runs": []object{{"info": object{"run_id": "another"}}, run}}
	}
	return object{"run": run}
}

var keyForm = regexp.MustCompile(`^[\pL\pN_. /-]+$`)

// valid reports whether MLflow accepts key.
func valid(key string) bool {
	return keyForm.MatchString(key) && utf8.RuneCountInString(key) <= 250 && path.Clean(key) == key && key != "." && !strings.HasPrefix(key, "..") && key[0] != '/'
}

func (s *tracker) config() Config {
	return Config{
		Lookup: func(name string) (string, bool) { value, ok := s.variables[name]; return value, ok },
		Note:   func(string) {}, Warn: func(line string) { s.warnings = append(s.warnings, line) },
	}
}

func (s *tracker) open(run view.Run) view.View {
	v, err := Open(s.config(), run)
	if err != nil {
		s.t.Fatal(err)
	}
	return v
}

// show passes batches to a view with retries, as a pump does, forcing a round of requests for each. It then closes
// the view.
func (s *tracker) show(v view.View, batches ...view.Batch) (failures int) {
	s.t.Helper()
	for _, b := range batches {
		v.(*logger).next = time.Time{}
		for err := v.Show(s.t.Context(), b); err != nil; err = v.Show(s.t.Context(), b) {
			failures++
			if failures > 3 {
				s.t.Fatal(err)
			}
		}
	}
	if err := v.Close(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	return failures
}

var run = view.Run{Job: "3a85", Code: "3f2a-modified-1", Started: time.Unix(1e9, 0), Settings: []view.Setting{{Name: "lr", Value: "0.5"}}}

func steps(from, to int) (b view.Batch) {
	for step := from; step <= to; step++ {
		b.Steps = append(b.Steps, journal.Metrics{T: 1e9 + float64(step)/1e3, Generation: 1, Size: 2, Step: step, Loss: new(1.0)})
	}
	return b
}

func ending(b view.Batch, v job.Verdict) view.Batch {
	b.End = &v
	return b
}

func bundle(t *testing.T) *control.Bundle {
	dir := t.TempDir()
	for name, text := range map[string]string{"model.onnx": "onnx", "a #?%": ""} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return &control.Bundle{Host: "h2", Path: dir, SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte("onnx")))}
}

// Whichever request fails, before or after the server processed it, the result is exactly one complete run.
func TestARunIsWholeAfterAnyFailure(t *testing.T) {
	for _, status := range []int{503, -503} {
		for n, reached := 1, true; reached; n++ {
			s, requests := newTracker(t), 0
			s.disturb(func(route string) int {
				if strings.HasPrefix(route, "-artifacts") {
					return 0
				}
				requests++
				if requests == n {
					return status
				}
				return 0
			})
			s.show(s.open(run), steps(1, 2), steps(3, 3), ending(steps(4, 5), job.Verdict{OK: true, Bundle: bundle(t)}))
			reached = requests >= n
			loss := s.steps["loss"]
			if status < 0 {
				loss = slices.Compact(slices.Sorted(slices.Values(loss))) // MLflow deduplicates identical points
			}
			got := fmt.Sprint(s.runs, s.experiment, s.status, s.params, s.tags["mlflow.source.git.commit"], loss, s.files, s.warnings)
			if want := "1a&bFINISHEDmap[lr:0.5]3f2a[1 2 3 4 5] map[model/a #?%: model/model.onnx:onnx] []"; got != want {
				t.Errorf("status %d for request %d:\n got %s\nwant %s", status, n, got, want)
			}
		}
	}
}

func TestAnotherKeeperGoesOnWithTheRun(t *testing.T) {
	s, inherited := newTracker(t), run
	inherited.Inherited = true
	s.show(s.open(inherited), steps(1, 2)) // the previous leader created no run
	s.show(s.open(inherited), ending(steps(3, 3), job.Verdict{Cause: &job.Cause{Kind: control.KindStopped}}))
	if got := fmt.Sprint(s.runs, s.status, s.steps["loss"]); got != "1KILLED[1 2 3]" {
		t.Errorf("runs, status and steps are %s", got)
	}
}

func TestARunThatIsNamedKeepsItsParameters(t *testing.T) {
	s := newTracker(t)
	s.variables["MLFLOW_RUN_ID"], s.params["lr"] = "r1", "0.1"
	s.show(s.open(run), ending(steps(1, 1), job.Verdict{Cause: &job.Cause{Kind: control.KindPanic}}))
	if got := fmt.Sprint(s.runs, s.status, s.params); got != "0FAILEDmap[lr:0.1]" {
		t.Errorf("runs, status and parameters are %s", got)
	}
}

func TestManyStepsAreThinnedEvenlyAndRareValuesAreNot(t *testing.T) {
	s, many, b := newTracker(t), run, steps(1, 50_000)
	for i := range 200 {
		many.Settings = append(many.Settings, view.Setting{Name: fmt.Sprint("p", i, "?"), Value: strings.Repeat("<", 500)})
	}
	for i := 499; i < len(b.Steps); i += 500 {
		b.Steps[i].Values = &control.Values{"top@1": 1}
	}
	s.show(s.open(many), b)
	loss, all := s.steps["loss"], 0
	for _, steps := range s.steps {
		all += len(steps)
	}
	if all > maxPending || len(loss) < maxPending/4 || loss[len(loss)-1] != 50_000 || len(s.steps["top_1"]) != 100 || len(s.params) != 201 {
		t.Fatalf("%d points, %d of the loss, %d of the rare value; %d parameters", all, len(loss), len(s.steps["top_1"]), len(s.params))
	}
	for i, step := range loss[:len(loss)-1] {
		if want := 1 + i*(loss[1]-1); step != want {
			t.Fatalf("point %d of the loss is of step %d, want %d", i, step, want)
		}
	}
}

func FuzzNames(f *testing.F) {
	for _, name := range []string{"", "/", ".", "..", "..a", "/a//b/./../", "top@1", "größe", "a\xff\n", strings.Repeat("é", 300)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		var keys names
		a, b := keys.of(name), keys.of(name+"/")
		if !valid(a) || !valid(b) || a == b || keys.of(name) != a {
			t.Errorf("%q becomes %q, and %q with a slash", name, a, b)
		}
	})
}

func TestWhatIsRefusedCostsOneLineAndHoldsNothingUp(t *testing.T) {
	s := newTracker(t)
	s.disturb(func(route string) int { return map[string]int{"/runs/log-batch": 400}[route] })
	if failures := s.show(s.open(run), steps(1, 2), ending(steps(3, 3), job.Verdict{OK: true})); failures > 0 || len(s.warnings) != 1 || s.status != "FINISHED" {
		t.Errorf("%d failures, status %q, warnings %q", failures, s.status, s.warnings)
	}
}

func TestABundleOutOfReachCostsOneLine(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*tracker, *control.Bundle)
		want  string
	}{
		"on another host": {func(_ *tracker, b *control.Bundle) { b.Path += "/none" }, "it is on host h2"},
		"another model":   {func(_ *tracker, b *control.Bundle) { b.SHA256 = "0" }, "it is on host h2"},
		"in a bucket":     {func(s *tracker, _ *control.Bundle) { s.artifacts = "s3://bucket/7" }, "--serve-artifacts"},
		"on the server":   {func(s *tracker, _ *control.Bundle) { s.artifacts = "/var/mlruns/7" }, "--serve-artifacts"},
		"another server":  {func(s *tracker, _ *control.Bundle) { s.artifacts = newTracker(t).URL + "/7" }, "--serve-artifacts"},
	} {
		s, b := newTracker(t), bundle(t)
		c.spoil(s, b)
		s.show(s.open(run), view.Batch{End: &job.Verdict{OK: true, Bundle: b}})
		if len(s.warnings) != 1 || !strings.Contains(s.warnings[0], c.want) || len(s.files) > 0 || s.status != "FINISHED" || s.tags["gorun.bundle"] != "h2:"+b.Path {
			t.Errorf("%s: warnings %q, files %v, status %q, tags %v", name, s.warnings, s.files, s.status, s.tags)
		}
	}
}

func TestAnUploadThatIsCutOffCostsNoLineOfItsOwn(t *testing.T) {
	s := newTracker(t)
	ctx, giveUp := context.WithCancel(t.Context())
	s.disturb(func(route string) int {
		if strings.HasPrefix(route, "-artifacts") {
			giveUp()
		}
		return 0
	})
	if err := s.open(run).Show(ctx, view.Batch{End: &job.Verdict{OK: true, Bundle: bundle(t)}}); err == nil || len(s.warnings) > 0 {
		t.Errorf("the error is %v, with the warnings %q", err, s.warnings)
	}
}

func TestCredentialsGoToTheServerAndIntoNoLine(t *testing.T) {
	s := newTracker(t)
	s.disturb(func(string) int { return 401 })
	for _, c := range []struct {
		variables map[string]string
		want      string
	}{
		{map[string]string{"MLFLOW_TRACKING_TOKEN": "secret"}, "Bearer secret"},
		{map[string]string{"MLFLOW_TRACKING_USERNAME": "ann", "MLFLOW_TRACKING_PASSWORD": "secret"}, "Basic YW5uOnNlY3JldA=="},
		{map[string]string{"MLFLOW_TRACKING_URI": strings.Replace(s.URL, "//", "//ann:secret@", 1)}, "Basic YW5uOnNlY3JldA=="},
	} {
		s.variables = map[string]string{"MLFLOW_TRACKING_URI": s.URL}
		maps.Copy(s.variables, c.variables)
		if err := fmt.Sprint(s.open(run).Show(t.Context(), view.Batch{})); s.login != c.want || !strings.Contains(err, "401 Unauthorized: set MLFLOW_TRACKING_TOKEN") {
			t.Errorf("%v: sent %q, want %q; error %s", c.variables, s.login, c.want, err)
		}
	}
	s.Close()
	if err := fmt.Sprint(s.open(run).Show(t.Context(), view.Batch{})); !strings.HasPrefix(err, s.URL+": ") || strings.Contains(err, "secret") {
		t.Errorf("a dead server's error is %s", err)
	}
	for _, uri := range []string{"./mlruns", "file:///mlruns", "databricks", "postgresql://ann:secret@db/mlflow", "http://", "http://ann:secret@%"} {
		s.variables["MLFLOW_TRACKING_URI"] = uri
		if _, err := Open(s.config(), run); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error is %v", uri, err)
		}
	}
}

func TestAServerThatHangsOrIsNone(t *testing.T) {
	ctx, giveUp := context.WithCancel(t.Context())
	other := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if strings.HasPrefix(r.URL.Path, "/hangs") {
			giveUp()
			<-r.Context().Done()
		}
		fmt.Fprint(w, "<html>")
	}))
	defer other.Close()
	s, certificate := newTracker(t), filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(certificate, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw}), 0o666); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{{"/page", "did not respond like an MLflow tracking server"}, {"/hangs", "context canceled"}} {
		s.variables = map[string]string{"MLFLOW_TRACKING_URI": other.URL + c[0], "MLFLOW_TRACKING_SERVER_CERT_PATH": certificate}
		if err := s.open(run).Show(ctx, steps(1, 1)); !strings.HasSuffix(fmt.Sprint(err), c[1]) {
			t.Errorf("%s: the error is %v, want %s", c[0], err, c[1])
		}
	}
}
