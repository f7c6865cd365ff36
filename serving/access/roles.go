package access

import (
	"fmt"
	"slices"
	"strings"
)

// A Caller is the verified identity of a client.
type Caller struct {
	Token       bool           // whether the client presented the server's static bearer token
	Claims      map[string]any // claims of its OpenID Connect token
	Certificate []string       // the names in a client certificate
}

// String returns the caller's identity in the syntax of a roles file, or "" for an unauthenticated client.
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

// In a role's "who" list, token stands for the static bearer token and certificate for the names in a client
// certificate. Any other name is an OpenID Connect claim.
const token, certificate = "token", "certificate"

// values returns the caller's values for the named OpenID Connect claim. For the name "certificate", it returns the
// names in the client certificate.
func (c Caller) values(name string) (values []string) {
	if name == certificate {
		return c.Certificate
	}
	// Some issuers let users enter any email address, and some encode email_verified as a string.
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

// claim returns the claim with the given name. If there is none, it treats name as a dotted path, such as
// realm_access.roles.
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

// Roles is an access policy. Anything that no role allows is denied.
type Roles []*role

type role struct {
	who    []member
	may    []Action
	models []string // patterns of model names, in which * is a wildcard
	rate   Rate
}

// A member is one entry of a role's "who" list, such as groups=shop. It matches a caller if any of the caller's
// values for the named claim (groups) matches the pattern (shop). The entry for the static bearer token has an
// empty pattern.
type member struct{ claim, pattern string }

func (m member) is(c Caller) bool {
	if m.pattern == "" {
		return c.Token
	}
	return slices.ContainsFunc(c.values(m.claim), func(v string) bool { return match(m.pattern, v) })
}

// Of returns the roles whose "who" list matches caller c.
func (roles Roles) Of(c Caller) (held Roles) {
	for _, r := range roles {
		if slices.ContainsFunc(r.who, func(m member) bool { return m.is(c) }) {
			held = append(held, r)
		}
	}
	return held
}

// May reports whether any role allows action a on model.
func (roles Roles) May(a Action, model string) bool {
	return roles.allow(a, func(pattern string) bool { return match(pattern, model) })
}

// MaySome reports whether any role allows action a on at least one model.
func (roles Roles) MaySome(a Action) bool { return roles.allow(a, func(string) bool { return true }) }

// MayAll reports whether any role allows action a on every model.
func (roles Roles) MayAll(a Action) bool {
	return roles.allow(a, func(pattern string) bool { return pattern == "*" })
}

func (roles Roles) allow(a Action, fits func(pattern string) bool) bool {
	return slices.ContainsFunc(roles, func(r *role) bool {
		return slices.Contains(r.may, a) && slices.ContainsFunc(r.models, fits)
	})
}

// Rate returns the highest rate limit among the roles, or zero if no role sets one.
func (roles Roles) Rate() (highest Rate) {
	for _, r := range roles {
		if r.rate.perSecond() > highest.perSecond() {
			highest = r.rate
		}
	}
	return highest
}

// match reports whether text matches pattern, in which * matches any string, including slashes.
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
