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

// Issuer vouches for whoever asks, by tokens of OpenID Connect.
type Issuer struct{ verifier *oidc.IDTokenVerifier }

// NewIssuer asks the issuer at url where its keys are; they are fetched, and fetched anew when it
// changes them, until ctx ends. Tokens must be for the audience.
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

var errBearer = errors.New("a bearer token is needed: Authorization: Bearer TOKEN")

// bears is the caller that an authorization proves, or why it is not enough. Claims are read only if wanted.
func (s *Server) bears(ctx context.Context, authorization string, claims bool) (c access.Caller, err error) {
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
		return access.Caller{}, fmt.Errorf("the bearer token is not accepted: %w", err)
	}
	return c, nil
}

// claimsOf keeps numbers as they are written, because large identifiers have no exact float.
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
