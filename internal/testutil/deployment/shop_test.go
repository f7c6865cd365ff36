package deployment

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/worker/data"
)

// shop is a caller that sends pictures, and learns later what they showed.
type shop struct {
	*world
	server   string
	pictures *data.Set
	random   *rand.Rand
	requests int
	labels   []string // lines of CSV that are yet to be sent
}

// picture is a sample as JSON, and its digit.
func (w *world) picture(set *data.Set, sample int, inverted bool) (row string, digit int) {
	pixels, class := make([]float32, set.Widths()[0]), make([]float32, digits.Classes)
	w.check(set.Row(sample, pixels, class))
	text := []byte{'['}
	for _, p := range pixels {
		if inverted {
			p = 1 - p
		}
		text = append(strconv.AppendInt(text, int64(math.Round(float64(255*p))), 10), ',')
	}
	return string(text[:len(text)-1]) + "]", slices.Index(class, 1)
}

// call sends a request as a member of a group, and wants a status. An empty body makes it a GET.
func (s *shop) call(group string, status int, path, media, body string) (answer string, header http.Header) {
	s.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	r, err := http.NewRequestWithContext(s.Context(), method, "http://"+s.server+path, strings.NewReader(body))
	s.check(err)
	r.Header.Set("Content-Type", media)
	if group != "" {
		r.Header.Set("Authorization", "Bearer "+s.tokens[group])
	}
	response, err := http.DefaultClient.Do(r)
	s.check(err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status {
		s.Fatalf("%s as %q: %s %s, %v; want %d", path, group, response.Status, text, err, status)
	}
	return string(text), response.Header
}

// ask sends one request, with a share of inverted pictures. It must be answered. ask returns how many
// answers were right.
func (s *shop) ask(rows int, inverted float64) (right int) {
	s.Helper()
	pictures, truth := make([]string, rows), make([]int, rows)
	for i := range rows {
		pictures[i], truth[i] = s.picture(s.pictures, s.random.IntN(s.pictures.Len()), s.random.Float64() < inverted)
	}
	text, header := s.call("shop", http.StatusOK, "/v1/models/digits:predict", "application/json", `{"instances":[`+strings.Join(pictures, ",")+`]}`)
	var answer struct{ Predictions [][]float32 }
	if err := json.Unmarshal([]byte(text), &answer); err != nil || len(answer.Predictions) != rows {
		s.Fatalf("%d rows are answered by %s: %v", rows, text, err)
	}
	s.requests++
	for i, scores := range answer.Predictions {
		s.labels = append(s.labels, fmt.Sprintf("%s/%d,%d\n", header.Get("X-Request-Id"), i, truth[i]))
		if scores[truth[i]] == slices.Max(scores) {
			right++
		}
	}
	return right
}

// accuracy is that of the answers to 1,000 pictures.
func (s *shop) accuracy(inverted float64) float64 {
	right := 0
	for range 50 {
		right += s.ask(20, inverted)
	}
	return float64(right) / 1000
}

// askUntil sends single pictures, one after the other, until something holds.
func (s *shop) askUntil(what string, inverted float64, holds func() bool) {
	s.Helper()
	for end := time.Now().Add(patience); !holds(); s.ask(1, inverted) {
		if time.Now().After(end) {
			s.Fatalf("no %s within %v", what, patience)
		}
	}
}

// label sends the labels of all pictures so far, and wants each to join its row.
func (s *shop) label() {
	s.Helper()
	receipt, _ := s.call("science", http.StatusOK, "/v2/models/digits/labels", "text/csv", "id,label\n"+strings.Join(s.labels, "")+s.labels[0]+"nobody,1\n")
	s.has(receipt, fmt.Sprintf(`"joined":%d,"unknown":1,"repeated":1,"invalid":0`, len(s.labels)))
	s.labels = nil
}

// metrics are the server's lines that begin with a prefix.
func (s *shop) metrics(prefix string) string {
	text, _ := s.call("monitoring", http.StatusOK, "/metrics", "", "")
	return strings.Join(slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.HasPrefix(line, prefix) }), "\n")
}

// value is that of one series; 0 if it is not there.
func (s *shop) value(name string, version int) float64 {
	_, number, _ := strings.Cut(s.metrics(fmt.Sprintf(`%s{model="digits",version="%d"} `, name, version)), " ")
	x, _ := strconv.ParseFloat(number, 64)
	return x
}

// query waits until Prometheus has a result for a query.
func (w *world) query(prometheus, query string) {
	w.Helper()
	w.until("result of "+query, func() bool {
		response, err := http.Get("http://" + prometheus + "/api/v1/query?query=" + url.QueryEscape(query))
		w.check(err)
		defer response.Body.Close()
		var answer struct{ Data struct{ Result []any } }
		return json.NewDecoder(response.Body).Decode(&answer) == nil && len(answer.Data.Result) > 0
	})
}
