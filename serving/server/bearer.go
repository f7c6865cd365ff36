package server

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/gorun-ml/gorun/serving/access"
)

// An Issuer authenticates callers by verifying their OpenID Connect tokens.
type Issuer struct{ verifier *oidc.IDTokenVerifier }

// NewIssuer runs OpenID Connect discovery against the issuer at url. The issuer's keys are fetched, and refreshed
// when they rotate, until ctx is done. Tokens must be issued for audience.
func NewIssuer(ctx context.Context, url, audience string) (*Issuer, error) {
	provider, err := oidc.NewProvider(ctx, url)
	if err != nil {
		return nil, err
	}
	return &Issuer{provider.VerifierContext(ctx, &oidc.Config{ClientID: audience})}, nil
}

// SetToken replaces Config.Token while the server runs. It ignores an empty token, which would admit everyone.
func (s *Server) SetToken(token string) {
	if token != "" {
		s.token.Store(&token)
	}
}

var errBearer = errors.New("a bearer token is required: Authorization: Bearer TOKEN")

// authenticate returns the caller that an Authorization header identifies, or an error if the header is not
// accepted. The token's claims are decoded only if claims is true.
func (s *Server) authenticate(ctx context.Context, authorization string, claims bool) (c access.Caller, err error) {
	shared := s.config.Token
	if rotated := s.token.Load(); rotated != nil {
		shared = *rotated
	}
	if shared == "" && s.config.Issuer == nil {
		return c, nil
	}
	token, ok := strings.CutPrefix(authorization, "Bearer ")
	if !ok {
		return c, errBearer
	}
	if shared != "" {
		given, want := sha256.Sum256([]byte(token)), sha256.Sum256([]byte(shared))
		if subtle.ConstantTimeCompare(given[:], want[:]) == 1 {
			return access.Caller{Token: true}, nil
		}
	}
	if s.config.Issuer == nil {
		return c, errBearer
	}
	verified, err := s.config.Issuer.verifier.Verify(ctx, token)
	if err == nil && claims {
		c.Claims, err = claimsOf(verified)
	}
	if err != nil {
		return access.Caller{}, fmt.Errorf("the bearer token was rejected: %w", err)
	}
	return c, nil
}

// claimsOf decodes the token's claims. Numbers stay json.Number, because a float64 cannot hold large IDs exactly.
func claimsOf(token *oidc.IDToken) (claims map[string]any, err error) {
	var text json.RawMessage
	if err := token.Claims(&text); err != nil {
		return nil, err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	err = d.Decode(&claims)
	return claims, err
}
