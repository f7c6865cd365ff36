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

// refusal turns a caller away: who is unknown, lacks a role, or asks too often.
type refusal struct {
	error
	status int
	wait   time.Duration // until the caller may ask again
}

// retryAfter is the wait in whole seconds, rounded up.
func (r *refusal) retryAfter() string {
	return strconv.Itoa(int((r.wait + time.Second - 1) / time.Second))
}

// announce sets the headers that tell a client what to do.
func (r *refusal) announce(h http.Header) {
	switch r.status {
	case http.StatusUnauthorized:
		h.Set("WWW-Authenticate", `Bearer realm="gorun"`)
	case http.StatusTooManyRequests:
		h.Set("Retry-After", r.retryAfter())
	}
}

// guarded has h answer those who may do an action with the model of the path, or with all if it names none.
func (s *Server) guarded(action access.Action, h http.HandlerFunc) http.HandlerFunc {
	return s.guard(action, h, func(q *inquiry) error {
		if q.subject == "" && !q.roles.MayAll(action) {
			return q.lacks(action, "all models")
		}
		return q.may(action, q.subject)
	})
}

// guardedSome has h answer those who may do an action with any model.
func (s *Server) guardedSome(action access.Action, h http.HandlerFunc) http.HandlerFunc {
	return s.guard(action, h, func(q *inquiry) error { return q.maySome(action) })
}

func (s *Server) guard(action access.Action, h http.HandlerFunc, check func(*inquiry) error) http.HandlerFunc {
	if action == access.Open || s.config.Roles == nil && s.config.Audit == nil {
		return h
	}
	return func(w http.ResponseWriter, r *http.Request) {
		q := about(r.Context())
		q.action, q.subject = action, r.PathValue("model")
		if s.config.Roles != nil {
			if err := check(q); err != nil {
				fail(w, status(err), err)
				return
			}
		}
		h(w, r)
	}
}

// may says why the caller of a request may not do an action with a model, or nil.
func (s *Server) may(ctx context.Context, action access.Action, model string) error {
	if s.config.Roles == nil {
		return nil
	}
	q := about(ctx)
	q.action, q.subject = action, model
	return q.may(action, model)
}

// sees tells whether the caller of a request may observe a model.
func (s *Server) sees(ctx context.Context, model string) bool {
	return s.config.Roles == nil || about(ctx).roles.May(access.Observe, model)
}

func (q *inquiry) may(action access.Action, model string) error {
	if q.roles.May(action, model) {
		return nil
	}
	return q.lacks(action, fmt.Sprintf("the model %.100q", model))
}

func (q *inquiry) maySome(action access.Action) error {
	if q.roles.MaySome(action) {
		return nil
	}
	return q.lacks(action, "any model")
}

// lacks is the same whether a model exists or not, so that nobody finds out by asking.
func (q *inquiry) lacks(action access.Action, models string) error {
	who := q.who
	if who == "" {
		who = "a caller without a name"
	}
	return &refusal{error: fmt.Errorf("%s has no role with the action %s for %s: ask for one", who, action, models), status: http.StatusForbidden}
}

// account writes a request to the audit log if it was refused, or was to explain or to promote.
func (s *Server) account(q *inquiry, method, path, status string) {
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
	s.config.Audit.Append(e) // without the error, which may quote the caller's rows
}
