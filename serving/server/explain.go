package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/text"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/internal/rowinput"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
)

// Limits on :explain requests. An explanation costs hundreds of predictions, so only one request is explained at a
// time, on one thread. Those predictions share the model's queue with ordinary ones, but are not reported to a
// repository.Watcher such as the drift monitor.
const (
	explainRows    = 64
	explainBytes   = 16 << 20 // total size of the model's input
	explainWaiting = 8        // requests that may wait behind the current one
	explainTime    = 20 * time.Second
)

// turns is a lock that lets the server compute one :explain request at a time, with a bounded number waiting. The
// zero value is ready to use.
type turns struct {
	once    sync.Once
	held    chan struct{}
	waiting atomic.Int32
}

// take waits until the caller may compute an explanation, and returns a function that releases the lock. It fails
// if too many requests are already waiting.
func (t *turns) take(ctx context.Context) (give func(), err error) {
	t.once.Do(func() { t.held = make(chan struct{}, 1) })
	defer t.waiting.Add(-1)
	if t.waiting.Add(1) > explainWaiting {
		return nil, fmt.Errorf("explanations: %w", queue.ErrFull)
	}
	select {
	case t.held <- struct{}{}:
		return func() { <-t.held }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// explainRequest is the body of an :explain request.
type explainRequest struct {
	Instances []json.RawMessage `json:"instances"`
	Version   json.Number       `json:"version"`
	Method    explain.Method    `json:"method"`
	Class     json.RawMessage   `json:"class"` // a label or a class index
	Reference json.RawMessage   `json:"reference"`
	Strongest int               `json:"strongest"`
	HeatMap   bool              `json:"heat_map"`
}

func parseExplainRequest(body []byte) (q explainRequest, o explain.Options, err error) {
	err = json.Unmarshal(body, &q)
	switch wrong := (*json.UnmarshalTypeError)(nil); {
	case errors.As(err, &wrong) && wrong.Field != "" && wrong.Field != "instances":
		return q, o, fmt.Errorf("field %q cannot be a JSON %s", wrong.Field, wrong.Value)
	case err != nil && wrong == nil:
		return q, o, fmt.Errorf("not JSON: %w", err)
	case len(q.Instances) == 0:
		return q, o, errors.New(`want {"instances": [row, ...]} with at least one row`)
	case len(q.Instances) > explainRows:
		return q, o, fmt.Errorf("%d rows: at most %d can be explained per request; gorun predict --explain has no limit", len(q.Instances), explainRows)
	case q.Strongest < 0:
		return q, o, fmt.Errorf("strongest is %d: must be at least 1", q.Strongest)
	}
	o.Method = q.Method
	if q.Class != nil && json.Unmarshal(q.Class, &o.Class) != nil {
		o.Class = string(q.Class)
	}
	return q, o, nil
}

// explain handles POST /v1/models/MODEL:explain.
func (s *Server) explain(w http.ResponseWriter, r *http.Request, v *repository.Version) error {
	infoFrom(r.Context()).model = v.Model // no version, so that it is not counted as an inference
	body, give, err := s.bodies.read(r)
	if err != nil {
		return readError(err)
	}
	defer give()
	media, accepted := inJSON, r.Header.Get("Accept")
	if strings.Contains(accepted, inPNG) && !strings.Contains(accepted, inJSON) {
		media = inPNG
	}
	out, err := s.inTurn(r.Context(), v.Model, text.NullForNaN(body), media)
	if err != nil {
		return err
	}
	send(w, r, media, out)
	return nil
}

const inPNG = "image/png"

// inTurn waits until no other :explain request is running, and then returns the response body for this one. If the
// model version is replaced in the meantime, inTurn retries with the new version.
func (s *Server) inTurn(ctx context.Context, name string, body []byte, media string) ([]byte, error) {
	give, err := s.explaining.take(ctx)
	if err != nil {
		return nil, err
	}
	defer give()
	ctx, cancel := context.WithTimeoutCause(ctx, explainTime,
		fmt.Errorf("the explanation took longer than %v: send fewer rows, or use gorun predict --explain: %w", explainTime, context.DeadlineExceeded))
	defer cancel()
	q, o, err := parseExplainRequest(body)
	if err == nil && media == inPNG && len(q.Instances) > 1 {
		err = errors.New(`a PNG can show only one row: send one, or request JSON with "heat_map": true`)
	}
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	infoFrom(ctx).rows = len(q.Instances)
	for {
		v, err := s.models.Lookup(name, q.Version.String())
		if err != nil {
			return nil, err
		}
		out, err := s.explainBy(ctx, v, q, o, media)
		if errors.Is(err, context.DeadlineExceeded) {
			return nil, cmp.Or(context.Cause(ctx), err)
		}
		if again, _ := s.models.Lookup(name, v.Name()); again == v || !errors.Is(err, queue.ErrClosed) {
			return out, err
		}
	}
}

func (s *Server) explainBy(ctx context.Context, v *repository.Version, q explainRequest, o explain.Options, media string) ([]byte, error) {
	e := v.Explainer
	if e == nil { // the version was not loaded from a bundle
		e = explain.New(explain.Model{Inputs: v.Queue.Inputs(), Outputs: v.Queue.Outputs(), Mixes: true})
	}
	in, write, err := instancesFor(v, q.Instances)
	if err == nil && q.Reference != nil && string(q.Reference) != "null" {
		if o.Reference, _, err = instancesFor(v, []json.RawMessage{q.Reference}); err != nil {
			err = fmt.Errorf("the reference: %w", err)
		}
	}
	if err == nil && (q.HeatMap || media == inPNG) && !e.Pictures() {
		err = explain.ErrNoPicture
	}
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	if o.Method, err = e.Choose(o); err != nil {
		return nil, err
	}
	answered := v.Answer(ctx, in)
	if answered.Err != nil {
		return nil, answered.Err
	}
	if err := divisible(v, answered.Out, len(q.Instances)); err != nil {
		return nil, err
	}
	run := func(in []serving.Tensor) ([]serving.Tensor, error) { return v.Queue.Run(ctx, in) }
	var reasons []explanation
	for i := range q.Instances {
		var row []serving.Tensor
		for _, t := range in {
			row = append(row, t.Part(i, i+1))
		}
		x, err := e.Explain(ctx, run, row, o)
		if err != nil {
			return nil, &rows.Error{Row: i, Err: err}
		}
		if media == inPNG {
			return x.HeatMap()
		}
		one, err := s.formatExplanation(x, q, e.Named() || len(row) > 1 || row[0].Type == serving.BYTES)
		if err != nil {
			return nil, &rows.Error{Row: i, Err: err}
		}
		reasons = append(reasons, one)
	}
	out, err := write(s.rounded(answered.Out))
	if err != nil {
		return nil, err
	}
	list, err := json.Marshal(reasons)
	return fmt.Appendf(out[:len(out)-1], `,"version":%q,"explanations":%s}`, v.Name(), list), err
}

// instancesFor parses the JSON rows of an :explain request into inputs for version v, as :predict does. It also
// returns the function that encodes their predictions.
func instancesFor(v *repository.Version, list []json.RawMessage) (in []serving.Tensor, write func([]serving.Tensor) ([]byte, error), err error) {
	large := fmt.Errorf("the rows exceed %d MiB as tensors: send fewer", explainBytes>>20)
	if reader, ok := v.Texts.(*rowinput.Reader); ok && reader.Bytes(len(list)) > explainBytes {
		return nil, nil, large
	}
	t, err := readTable(v, fromList(list))
	if err != nil {
		return nil, nil, err
	}
	in = t.input()
	size := 0
	for _, t := range in {
		size += len(t.Data)
		if size > explainBytes {
			return nil, nil, large
		}
	}
	return in, func(outputs []serving.Tensor) ([]byte, error) { return t.predictions(outputs, t.warnings()) }, nil
}
