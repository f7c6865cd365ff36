package page

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"embed"
	"io"
	"io/fs"
	"log"
	"net"
	"net/http"
	"time"
)

// assets holds the page's static files. They reveal nothing about the job, so they are served without a token.
//
//go:embed assets
var assets embed.FS

const (
	policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
	readTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second // for one response, or one update of an open page
)

// connection is the context key for a request's net.Conn.
type connection struct{}

func (p *Page) newServer() *http.Server {
	files, _ := fs.Sub(assets, "assets") // the name is valid
	routes := http.NewServeMux()
	routes.Handle("GET /", http.FileServerFS(files))
	routes.Handle("GET /live", p.guarded(http.HandlerFunc(p.stream)))
	routes.Handle("GET /metrics", p.guarded(p.metrics()))
	return &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Security-Policy", policy)
			w.Header().Set("X-Content-Type-Options", "nosniff")
			w.Header().Set("Cache-Control", "no-store")
			if p.config.Token == "" && !isLocal(r.Host) {
				http.Error(w, "without --token-file this page is served only at localhost or an IP address", http.StatusForbidden)
				return
			}
			routes.ServeHTTP(w, r)
		}),
		ReadHeaderTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
		ErrorLog: log.New(io.Discard, "", 0), // client errors don't belong in the job's output
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			p.gate.Enter(c)
			return context.WithValue(ctx, connection{}, c)
		},
		ConnState: func(c net.Conn, s http.ConnState) {
			if s == http.StateClosed {
				p.gate.Prove(c, false)
			}
		},
	}
}

// guarded wraps a handler so that it rejects requests without the dashboard's bearer token, if one is configured.
func (p *Page) guarded(next http.Handler) http.Handler {
	if p.config.Token == "" {
		return next
	}
	want := sha256.Sum256([]byte("Bearer " + p.config.Token))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if given := sha256.Sum256([]byte(r.Header.Get("Authorization"))); subtle.ConstantTimeCompare(given[:], want[:]) != 1 {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "the token from --token-file is required: Authorization: Bearer TOKEN", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}
