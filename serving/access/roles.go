package access

import (
	"fmt"
	"slices"
	"strings"
)

// Caller is what is proven of whoever asks.
type Caller struct {
	Token       bool           // bears the static token
	Claims      map[string]any // of a token of OpenID Connect
	Certificate []string       // the names in a client certificate
}

// String names the caller as a role would, and is empty for a stranger.
func (c Caller) String() string {
	var names []string
	if c.Token {
		names = append(names, token)
	}
	for _, name := range []string{"sub", "email", certificate} {
		if values := c.values(name); len(values) > 0 {
			names = append(names, name+"="+values[0])
		}
	}
	return strings.Join(names, " ")
}

// The names in a role that are no claims.
const token, certificate = "token", "certificate"

// values are those of a claim, or the certificate's names.
func (c Caller) values(name string) (values []string) {
	if name == certificate {
		return c.Certificate
	}
	// Some issuers let users type in any address, and some say so as a string.
	if verified, told := c.Claims["email_verified"]; name == "email" && told && verified != true && verified != "true" {
		return nil
	}
	found := claim(c.Claims, name)
	list, several := found.([]any)
	if !several {
		list = []any{found}
	}
	for _, v := range list {
		switch v.(type) {
		case nil, []any, map[string]any:
		default:
			values = append(values, fmt.Sprint(v))
		}
	}
	return values
}

// claim is the one of that name, or else the one that its dots lead to, as in realm_access.roles.
func claim(claims map[string]any, name string) any {
	if v, ok := claims[name]; ok {
		return v
	}
	for outer, v := range claims {
		inner, nests := v.(map[string]any)
		if rest, below := strings.CutPrefix(name, outer+"."); nests && below {
			if v := claim(inner, rest); v != nil {
				return v
			}
		}
	}
	return nil
}

// Roles says who may do what. What no role allows is refused.
type Roles []*role

type role struct {
	who    []member
	may    []Action
	models []string // patterns
	rate   Rate
}

// member is those who have a value of a claim that matches a pattern. The static token has no pattern.
type member struct{ claim, pattern string }

func (m member) is(c Caller) bool {
	if m.pattern == "" {
		return c.Token
	}
	return slices.ContainsFunc(c.values(m.claim), func(v string) bool { return match(m.pattern, v) })
}

// Of is the roles that a caller has.
func (roles Roles) Of(c Caller) (held Roles) {
	for _, r := range roles {
		if slices.ContainsFunc(r.who, func(m member) bool { return m.is(c) }) {
			held = append(held, r)
		}
	}
	return held
}

// May tells whether one of the roles allows an action with a model.
func (roles Roles) May(a Action, model string) bool {
	return roles.allow(a, func(pattern string) bool { return match(pattern, model) })
}

// MaySome tells whether one of the roles allows an action with any model.
func (roles Roles) MaySome(a Action) bool { return roles.allow(a, func(string) bool { return true }) }

// MayAll tells whether one of the roles allows an action with every model.
func (roles Roles) MayAll(a Action) bool {
	return roles.allow(a, func(pattern string) bool { return pattern == "*" })
}

func (roles Roles) allow(a Action, fits func(pattern string) bool) bool {
	return slices.ContainsFunc(roles, func(r *role) bool {
		return slices.Contains(r.may, a) && slices.ContainsFunc(r.models, fits)
	})
}

// Rate is the highest that one of the roles states, or zero.
func (roles Roles) Rate() (highest Rate) {
	for _, r := range roles {
		if r.rate.perSecond() > highest.perSecond() {
			highest = r.rate
		}
	}
	return highest
}

// match tells whether a text fits a pattern, in which * stands for any text, slashes included.
func match(pattern, text string) bool {
	first, pattern, open := strings.Cut(pattern, "*")
	if !open {
		return text == first
	}
	text, ok := strings.CutPrefix(text, first)
	for ok {
		var part string
		if part, pattern, open = strings.Cut(pattern, "*"); !open {
			return strings.HasSuffix(text, part)
		}
		_, text, ok = strings.Cut(text, part)
	}
	return false
}
