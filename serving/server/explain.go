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
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	"github.com/gorun-ml/gorun/serving/rows"
	"github.com/gorun-ml/gorun/serving/tabular"
)

// An explanation costs hundreds of predictions. So one request is explained at a time, on one thread,
// and its batches queue among those of predictions. Watchers see none of them.
const (
	explainRows    = 64
	explainBytes   = 16 << 20 // of the model's input for all rows
	explainWaiting = 8        // requests beside the one that is explained
	explainTime    = 20 * time.Second
)

// turns lets one request be explained at a time. Its zero value is free.
type turns struct {
	once    sync.Once
	held    chan struct{}
	waiting atomic.Int32
}

// take waits for the turn, unless too many do.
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

// inquest is a request for reasons.
type inquest struct {
	Instances []json.RawMessage `json:"instances"`
	Version   json.Number       `json:"version"`
	Method    explain.Method    `json:"method"`
	Class     json.RawMessage   `json:"class"` // a label, or a place
	Reference json.RawMessage   `json:"reference"`
	Strongest int               `json:"strongest"`
	HeatMap   bool              `json:"heat_map"`
}

func parseInquest(body []byte) (q inquest, o explain.Options, err error) {
	err = json.Unmarshal(body, &q)
	switch wrong := (*json.UnmarshalTypeError)(nil); {
	case errors.As(err, &wrong) && wrong.Field != "" && wrong.Field != "instances":
		return q, o, fmt.Errorf("the field %q can't be a JSON %s", wrong.Field, wrong.Value)
	case err != nil && wrong == nil:
		return q, o, fmt.Errorf("not JSON: %w", err)
	case len(q.Instances) == 0:
		return q, o, errors.New(`want {"instances": [row, ...]} with one row at least`)
	case len(q.Instances) > explainRows:
		return q, o, fmt.Errorf("%d rows: at most %d are explained at once; gorun predict --explain takes any number", len(q.Instances), explainRows)
	case q.Strongest < 0:
		return q, o, fmt.Errorf("strongest is %d: want 1 or more", q.Strongest)
	}
	o.Method = q.Method
	if q.Class != nil && json.Unmarshal(q.Class, &o.Class) != nil {
		o.Class = string(q.Class)
	}
	return q, o, nil
}

// explain answers POST /v1/models/MODEL:explain.
func (s *Server) explain(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("model")
	if _, err := s.models.Lookup(name, ""); err != nil {
		fail(w, status(err), err) // before a large body is read
		return
	}
	about(r.Context()).model = name // without a version, because it counts as no inference
	body, give, err := s.bodies.read(r)
	if err != nil {
		fail(w, s.unread(err), err)
		return
	}
	defer give()
	media, accepted := inJSON.media, r.Header.Get("Accept")
	if strings.Contains(accepted, inPNG) && !strings.Contains(accepted, inJSON.media) {
		media = inPNG
	}
	out, err := s.inTurn(r.Context(), name, text.NullForNaN(body), media)
	if err != nil {
		fail(w, status(err), err)
		return
	}
	send(w, r, media, out)
}

const inPNG = "image/png"

// inTurn explains a request when no other is, by a version's successor where it was replaced meanwhile.
func (s *Server) inTurn(ctx context.Context, name string, body []byte, media string) ([]byte, error) {
	give, err := s.explaining.take(ctx)
	if err != nil {
		return nil, err
	}
	defer give()
	ctx, cancel := context.WithTimeoutCause(ctx, explainTime,
		fmt.Errorf("the explanation takes over %v: send fewer rows, or use gorun predict --explain: %w", explainTime, context.DeadlineExceeded))
	defer cancel()
	q, o, err := parseInquest(body)
	if err == nil && media == inPNG && len(q.Instances) > 1 {
		err = errors.New(`a PNG shows one row: send one, or ask for JSON with "heat_map": true`)
	}
	if err != nil {
		return nil, &serving.BadRequest{Err: err}
	}
	about(ctx).rows = len(q.Instances)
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

func (s *Server) explainBy(ctx context.Context, v *repository.Version, q inquest, o explain.Options, media string) ([]byte, error) {
	e := v.Explainer
	if e == nil { // no bundle is behind it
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
	run := func(in []serving.Tensor) ([]serving.Tensor, error) { return v.Queue.Run(ctx, in) }
	var reasons []reasoned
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
		one, err := s.reasoned(x, q, e.Named() || len(row) > 1 || row[0].Type == serving.BYTES)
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

// instancesFor reads rows as :predict does, and returns how that writes their answers.
func instancesFor(v *repository.Version, list []json.RawMessage) (in []serving.Tensor, write func([]serving.Tensor) ([]byte, error), err error) {
	large := fmt.Errorf("the rows are over %d MiB of numbers: send fewer", explainBytes>>20)
	if reader, ok := v.Texts.(*tabular.Reader); ok {
		if reader.Bytes(len(list)) > explainBytes {
			return nil, nil, large
		}
		t := table{version: v, reader: reader}
		if t.rows, err = reader.Objects(list); err != nil {
			return nil, nil, err
		}
		return t.rows.Input(0, t.rows.Len(), nil), t.predictions, nil
	}
	in, err = rows.Parse(list, v.Inputs())
	if err != nil && v.Texts != nil {
		if texts, bad := rows.Parse(list, v.Texts.Specs()); bad == nil {
			in, err = texts, nil
		}
	}
	size := 0
	for _, t := range in {
		size += len(t.Data)
		if size > explainBytes {
			return nil, nil, large
		}
	}
	return in, predictions, err
}
