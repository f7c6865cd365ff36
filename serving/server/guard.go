package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/serving/access"
	"github.com/gorun-ml/gorun/serving/audit"
)

// A refusal is the error for a caller that is unauthenticated, lacks a role or exceeds its rate limit.
type refusal struct {
	error
	status int
	wait   time.Duration // time until the caller may retry
}

// retryAfter returns the value of the Retry-After header: the time until the caller may retry, in seconds, rounded
// up.
func (r *refusal) retryAfter() string {
	return strconv.Itoa(int((r.wait + time.Second - 1) / time.Second))
}

// announce sets the WWW-Authenticate or Retry-After header, depending on the status.
func (r *refusal) announce(h http.Header) {
	switch r.status {
	case http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Bearer realm="gorun"`)
	case http.StatusTooManyRequests:
		h.Set("Retry-After", r.retryAfter())
	}
}

// guarded restricts h to callers that may perform action on the model in the path. If the path has no model, the
// caller needs permission for all models.
func (s *Server) guarded(action access.Action, h handler) handler {
	return s.guard(action, h, func(q *requestInfo) error {
		if q.subject == "" && !q.roles.MayAll(action) {
			return q.lacks(action, "all models")
		}
		return q.may(action, q.subject)
	})
}

// guardedSome restricts h to callers that may perform action on at least one model.
func (s *Server) guardedSome(action access.Action, h handler) handler {
	return s.guard(action, h, func(q *requestInfo) error { return q.maySome(action) })
}

func (s *Server) guard(action access.Action, h handler, check func(*requestInfo) error) handler {
	if action == access.Open || s.config.Roles == nil && s.config.Audit == nil {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request) error {
		q := infoFrom(r.Context())
		q.action, q.subject = action, r.PathValue("model")
		if s.config.Roles != nil {
			if err := check(q); err != nil {
				return err
			}
		}
		return h(w, r)
	}
}

// may returns an error unless the client of the request in ctx has a role that allows action on model. Without a
// roles file, everything is allowed.
func (s *Server) may(ctx context.Context, action access.Action, model string) error {
	if s.config.Roles == nil {
		return nil
	}
	q := infoFrom(ctx)
	q.action, q.subject = action, model
	return q.may(action, model)
}

// sees reports whether the client of the request in ctx has the observe permission for model, and so may see it in
// listings.
func (s *Server) sees(ctx context.Context, model string) bool {
	return s.config.Roles == nil || infoFrom(ctx).roles.May(access.Observe, model)
}

func (q *requestInfo) may(action access.Action, model string) error {
	if q.roles.May(action, model) {
		return nil
	}
	return q.lacks(action, fmt.Sprintf("the model %.100q", model))
}

func (q *requestInfo) maySome(action access.Action) error {
	if q.roles.MaySome(action) {
		return nil
	}
	return q.lacks(action, "any model")
}

// lacks returns the 403 error for a client that has no role allowing action on the given models. The error is the
// same whether or not the model exists, so that clients cannot probe for model names.
func (q *requestInfo) lacks(action access.Action, models string) error {
	who := q.who
	if who == "" {
		who = "an anonymous caller"
	}
	return &refusal{error: fmt.Errorf("%s has no role with the action %s for %s: ask for one", who, action, models), status: http.StatusForbidden}
}

// audit writes a request to the audit log if it was refused, or if its action is explain or promote.
func (s *Server) audit(q *requestInfo, method, path, status string) {
	refused := errors.As(q.why, new(*refusal))
	if !refused && q.action != access.Explain && q.action != access.Promote {
		return
	}
	e := audit.Entry{
		Event: "request", Who: q.who, From: q.from, Action: string(q.action), Model: q.subject, Version: q.version,
		Request: method + " " + path, ID: q.id, Status: status,
	}
	if refused {
		e.Event, e.Reason = "denied", q.why.Error()
		s.config.Audit.Refuse(q.caller(), e)
		return
	}
	s.config.Audit.Append(e) // omits the error, which may quote the caller's data
}
