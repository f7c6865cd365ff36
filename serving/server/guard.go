package server

import (
	"context"
	"net/http"

	"github.com/gorun-ml/gorun/serving/access"
)

func (s *Server) guarded(_ access.Action, h http.HandlerFunc) http.HandlerFunc { return h }

func (s *Server) guardedSome(_ access.Action, h http.HandlerFunc) http.HandlerFunc { return h }

// may says why the caller of a request may not do an action with a model, or nil.
func (s *Server) may(context.Context, access.Action, string) error { return nil }

// sees tells whether the caller of a request may observe a model.
func (s *Server) sees(ctx context.Context, model string) bool {
	return s.may(ctx, access.Observe, model) == nil
}
