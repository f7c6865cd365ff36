package deployment

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/worker/data"
)

const roles = `
- {who: groups=shop, may: predict, models: digits}
- {who: groups=monitoring, may: observe, models: "*"}
- {who: groups=science, may: [explain, promote], models: digits}
`

// The shares of inverted pictures.
const none, half, all = 0, 0.5, 1

func TestTheLoop(t *testing.T) {
	if *programs == "" {
		t.Skip("scripts/deployment runs this, with Prometheus and Alertmanager")
	}
	w := newWorld(t)
	train, test, err := digits.Files{}.Load()
	w.check(err)
	w.testSet("upright", test.Set, false)
	w.testSet("mixed", test.Set, true)

	w.gorun(0, "bundle keygen release")
	w.release(1, "mnist --epochs 1 --hidden 64")
	w.promote(0, 1, "upright", "--min-accuracy 0.9")
	w.write("roles.yaml", roles)
	// The second version is meant to disagree about half of the pictures. Times mean little on a shared machine.
	server, stop := w.start(filepath.Join(*programs, "gorun"), fmt.Sprintf(`serve %s:champion --key release.pub --port 0 --reload 200ms --notice 0s
		--state state --canary 20 --canary-answers 200 --shadow 100 --canary-disagreement 70 --canary-slower 100
		--keep-rows kept --notify %s/notify --oidc-issuer %s --oidc-audience models --roles roles.yaml --audit audit.jsonl`, w.repository, w.hooks, w.issuer))
	s := &shop{world: w, server: server, pictures: train.Set, random: rand.New(rand.NewPCG(1, 2))}
	prometheus := w.monitor(server)

	s.drift(prometheus)
	s.retrain(prometheus)
	s.rollBack()

	// Each request of the shop was answered, or the test would have ended. The server counts the same.
	w.query(prometheus, fmt.Sprintf("sum(nv_inference_request_success) == %d and sum(nv_inference_request_failure) == 0", s.requests))
	w.tell("%d requests, and none has failed", s.requests)
	s.tryRoles()
	history := w.gorun(0, "bundle history --key release.pub %s", w.repository)
	w.tell("history:\n%s", history)
	w.has(history, "ada", "hurry", "undo")
	w.check(stop())
	w.audit()
}

// testSet writes 1,000 pictures and their labels. In a mixed set, every other one is inverted.
func (w *world) testSet(name string, set *data.Set, mixed bool) {
	var rows, labels strings.Builder
	for i := range 1000 {
		row, digit := w.picture(set, i, mixed && i%2 == 1)
		fmt.Fprintln(&rows, row)
		fmt.Fprintln(&labels, digit)
	}
	w.write(name+".jsonl", rows.String())
	w.write(name+".csv", "label\n"+labels.String())
}

// release trains a version, signs it and pushes it.
func (w *world) release(version int, program string) {
	w.Helper()
	w.gorun(0, "-np 1 %s --save digits", *programs+"/"+program)
	w.gorun(0, "bundle sign --key release.key digits")
	w.gorun(0, "bundle push digits %s:%d", w.repository, version)
}

func (w *world) promote(status, version int, set, flags string) string {
	w.Helper()
	out := w.gorun(status, "bundle promote %s:%d champion --test %s.jsonl --labels %[3]s.csv --key release.key --by ada %s", w.repository, version, set, flags)
	w.tell("the gate:\n%s", out)
	return out
}

// drift sends pictures like those of training, and then inverted ones, which raise the alarm.
func (s *shop) drift(prometheus string) {
	before := (s.accuracy(none) + s.accuracy(none)) / 2
	s.query(prometheus, "gorun_drift_alarm == 0 and gorun_drift_rows == 1000")
	if before < 0.9 || s.hasHeard() {
		s.Fatalf("accuracy %.3f on upright pictures; a webhook: %v", before, s.hasHeard())
	}
	after := (s.accuracy(all) + s.accuracy(all)) / 2
	// Nothing is asked while the alarm is on its way, so that every run retrains on the same rows.
	s.until("alarm by --notify", func() bool { return s.hasHeard("/notify", `"event":"drift"`, "input.mean") })
	s.until("alarm by Alertmanager", func() bool {
		return s.hasHeard("/alertmanager", `"status":"firing"`, `"alertname":"GorunDrift"`, `"model":"digits"`)
	})
	s.tell("accuracy falls from %.3f to %.3f: --notify and Alertmanager have the alarm", before, after)
}

// retrain learns from the kept rows, badly and then well, and sees the better version take over.
func (s *shop) retrain(prometheus string) {
	s.label()
	s.query(prometheus, `gorun_labelled_right_total / gorun_labelled_rows_total < 0.7 and gorun_live_accuracy{version="1"} < 0.4`)
	s.gorun(0, "learn trees kept/digits/labelled --target label --trees 1 -o trees")
	s.release(2, "retrain --data kept/digits/labelled --epochs 1 --rate 1e-9")
	s.has(s.promote(65, 2, "mixed", "--margin 0.1"), `all +1000 +0\.\d+ +0\.\d+`)
	s.release(3, "retrain --data kept/digits/labelled")
	s.promote(0, 3, "mixed", "--margin 0.1 --min-accuracy 0.75")
	s.try(3, "promoted")
	if old, tried := s.value("nv_inference_request_success", 1), s.value("nv_inference_request_success", 3); tried < 400 || old < 600 {
		s.Fatalf("version 3 has taken over after %v answers beside %v, want two steps of 200", tried, old)
	}
	s.labels = nil
	seen := s.accuracy(half)
	s.label()
	if live := s.value("gorun_live_accuracy", 3); live != seen || live < 0.75 {
		s.Fatalf("live accuracy %v, and the caller has seen %v; want the same, above 0.75", live, seen)
	}
	s.tell("version 3 has all requests, and a live accuracy of %.3f", seen)
}

// try asks until a canary's trial has an outcome. It wants a certain one, and version 3 to have all requests.
func (s *shop) try(version int, want string) {
	s.Helper()
	heard := func(event string) bool {
		return s.hasHeard(`"event":"`+event+`"`, fmt.Sprintf(`"version":%d`, version))
	}
	s.askUntil("end of the trial", half, func() bool { return heard("promoted") || heard("rollback") })
	if !heard(want) {
		s.Fatalf("the trial of version %d has not ended with %s", version, want)
	}
	s.until("version 3 at 100 %", func() bool {
		return strings.Contains(s.metrics("gorun_rollout_weight"), `role="served",version="3"} 1`)
	})
}

// rollBack forces a version that has learnt nothing through the gate. The server takes it back.
func (s *shop) rollBack() {
	s.release(4, "retrain --data kept/digits/labelled --epochs 1 --rate 1e-9")
	s.promote(0, 4, "mixed", "--margin=-1 --reason hurry")
	s.try(4, "rollback")
	answers := s.value("nv_inference_request_success", 4)
	if accuracy := s.accuracy(half); answers > 1000 || accuracy < 0.75 || s.value("nv_inference_request_success", 4) != answers {
		s.Fatalf("version 4 was rolled back after %v answers, and the accuracy is %v", answers, accuracy)
	}
	s.tell("version 4 is rolled back after %v of its answers", answers)
	s.gorun(0, "bundle promote %s:3 champion --reason undo --key release.key --by ada", s.repository)
	s.until("tag that is followed again", func() bool { return strings.HasSuffix(s.metrics("gorun_rollout_problem"), " 0") })
}

// tryRoles has callers ask for what their roles allow, and for more.
func (s *shop) tryRoles() {
	row, _ := s.picture(s.pictures, 0, true)
	body := `{"instances":[` + row + `]}`
	s.call("", http.StatusUnauthorized, "/v1/models/digits:predict", "application/json", body)
	s.call("monitoring", http.StatusForbidden, "/v1/models/digits:predict", "application/json", body)
	s.call("shop", http.StatusForbidden, "/v2/models/digits/labels", "text/csv", "id,label\na,1\n")
	s.call("shop", http.StatusForbidden, "/v1/models/digits:explain", "application/json", body)
	reasons, _ := s.call("science", http.StatusOK, "/v1/models/digits:explain", "application/json", body)
	s.has(reasons, `"explanations"`)
}

// audit verifies the log, and sees it fail once a name in it is changed.
func (w *world) audit() {
	log := w.read("audit.jsonl")
	w.has(log, `"event":"drift"`, `"event":"promoted"`, `"event":"rollback"`, `sub=ada.*labels`, `sub=till`, `"event":"stopped"`)
	w.tell("%s", w.gorun(0, "bundle audit audit.jsonl"))
	w.write("changed.jsonl", strings.Replace(log, "sub=ada", "sub=eve", 1))
	w.has(w.gorun(64, "bundle audit changed.jsonl"), `line \d+`)
}
