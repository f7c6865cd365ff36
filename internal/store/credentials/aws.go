package credentials

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"
)

// AWS finds credentials in the order of Amazon's SDKs: keys, web identity, the shared file, a
// container's role, the instance's role. sts is the URL of the region's token service.
func AWS(h Host, sts string) (*Source, error) {
	keys := Secret{ID: h.Variable("AWS_ACCESS_KEY_ID"), Key: h.Variable("AWS_SECRET_ACCESS_KEY"), Token: h.Variable("AWS_SESSION_TOKEN")}
	switch {
	case keys.ID != "" && keys.Key == "":
		return nil, errors.New("AWS_SECRET_ACCESS_KEY is not set")
	case keys.ID == "" && keys.Key != "":
		return nil, errors.New("AWS_ACCESS_KEY_ID is not set")
	case keys.ID != "":
		return fixed("the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", keys), nil
	case h.Variable("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return webIdentity(h, sts)
	}
	if s, err := profile(h); s != nil || err != nil {
		return s, err
	}
	if h.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI") != "" {
		return containerRole(h)
	}
	at, err := h.Endpoint("AWS_EC2_METADATA_SERVICE_ENDPOINT")
	if err != nil {
		return nil, err
	}
	if at == "" && (h.made("sys_vendor", "amazon ec2") || h.made("bios_version", "amazon")) {
		at = linkLocal
	}
	if at == "" || strings.EqualFold(h.Variable("AWS_EC2_METADATA_DISABLED"), "true") {
		return nil, errors.New("no role or profile gives credentials, and AWS_ACCESS_KEY_ID is not set")
	}
	return instanceRole(h, at), nil
}

// roleKeys are temporary credentials, as all of Amazon's issuers name their parts.
type roleKeys struct {
	ID                                   string `json:"AccessKeyId" xml:"AccessKeyId"`
	SecretAccessKey, Token, SessionToken string
	Expiration                           time.Time
}

func (k roleKeys) secret(err error) (Secret, error) {
	if err != nil || k.ID == "" || k.SecretAccessKey == "" {
		return Secret{}, errNoSecret
	}
	return Secret{ID: k.ID, Key: k.SecretAccessKey, Token: cmp.Or(k.Token, k.SessionToken), Expires: k.Expiration}, nil
}

func (h Host) roleKeys(ctx context.Context, q question) (Secret, error) {
	text, err := h.ask(ctx, q)
	if err != nil {
		return Secret{}, err
	}
	var k roleKeys
	err = json.Unmarshal(text, &k)
	return k.secret(err)
}

// webIdentity trades a pod's token for a role's keys.
func webIdentity(h Host, sts string) (*Source, error) {
	role := h.Variable("AWS_ROLE_ARN")
	if role == "" {
		return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is set, and AWS_ROLE_ARN is not")
	}
	other, err := h.Endpoint("AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL")
	if err != nil {
		return nil, err
	}
	return refreshed("the role "+role, func(ctx context.Context) (Secret, error) {
		token, err := readSecret(h.Variable("AWS_WEB_IDENTITY_TOKEN_FILE"))
		if err != nil {
			return Secret{}, err
		}
		text, err := h.ask(ctx, question{url: cmp.Or(other, sts) + "/", proof: token, form: url.Values{
			"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"}, "RoleArn": {role},
			"RoleSessionName": {cmp.Or(h.Variable("AWS_ROLE_SESSION_NAME"), "gorun")}, "WebIdentityToken": {token},
		}})
		if err != nil {
			return Secret{}, err
		}
		var said struct {
			Keys roleKeys `xml:"AssumeRoleWithWebIdentityResult>Credentials"`
		}
		err = xml.Unmarshal(text, &said)
		return said.Keys.secret(err)
	}), nil
}

// profile is the keys in the shared credentials file, or nil if it has none and none was asked for.
func profile(h Host) (*Source, error) {
	path := cmp.Or(h.Variable("AWS_SHARED_CREDENTIALS_FILE"), h.atHome(".aws/credentials"))
	name := cmp.Or(h.Variable("AWS_PROFILE"), "default")
	read := func(context.Context) (Secret, error) {
		const remedy = "for other kinds of profile, set what aws configure export-credentials --format env prints"
		if path == "" {
			return Secret{}, errors.New("there is no ~/.aws/credentials: " + remedy)
		}
		text, err := readSecret(path)
		if err != nil {
			return Secret{}, err
		}
		values := section(text, name)
		s := Secret{ID: values["aws_access_key_id"], Key: values["aws_secret_access_key"], Token: values["aws_session_token"]}
		if s.ID == "" || s.Key == "" {
			return Secret{}, fmt.Errorf("%s has no keys for it: %s", path, remedy)
		}
		return s, nil
	}
	if _, err := read(context.Background()); err == nil {
		return refreshed("the profile "+name+" in "+path, read), nil
	} else if h.Variable("AWS_PROFILE") != "" {
		return nil, fmt.Errorf("AWS_PROFILE=%s: %w", name, err)
	}
	return nil, nil
}

// section gives the values under [name] in an INI file.
func section(text, name string) map[string]string {
	values, inside := map[string]string{}, false
	for line := range strings.Lines(text) {
		if title, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok {
			title, _, _ = strings.Cut(title, "]")
			inside = strings.TrimSpace(title) == name
		} else if key, value, ok := strings.Cut(line, "="); ok && inside {
			value, _, _ = strings.Cut(strings.TrimSpace(value), " ") // a comment may follow
			values[strings.ToLower(strings.TrimSpace(key))] = value
		}
	}
	return values
}

// agents are where ECS and EKS serve their containers' credentials.
var agents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// containerRole is that of a task of ECS, Batch or SageMaker, or of EKS Pod Identity.
func containerRole(h Host) (*Source, error) {
	at := h.Variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
	if path := h.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"); path != "" {
		at = "http://" + agents[0] + "/" + strings.TrimPrefix(path, "/")
	}
	u, err := url.Parse(at)
	if err != nil || u.Scheme != "https" && !(u.Scheme == "http" && onThisHost(u.Hostname())) {
		return nil, errors.New("AWS_CONTAINER_CREDENTIALS_FULL_URI: want https, or http to this host or to the container agent")
	}
	return refreshed("the container's role", func(ctx context.Context) (_ Secret, err error) {
		q := question{url: at, proof: h.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")}
		if file := h.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
			if q.proof, err = readSecret(file); err != nil {
				return Secret{}, err
			}
		}
		if q.proof != "" {
			q.header = map[string]string{"Authorization": q.proof}
		}
		return h.roleKeys(ctx, q)
	}), nil
}

func onThisHost(name string) bool {
	ip, _ := netip.ParseAddr(name) // the zero address is no loopback
	return name == "localhost" || ip.IsLoopback() || slices.Contains(agents, name)
}

// instanceRole asks the instance metadata service, version 2.
func instanceRole(h Host, at string) *Source {
	return refreshed("the instance's role", func(ctx context.Context) (Secret, error) {
		session, err := h.ask(ctx, question{method: http.MethodPut, url: at + "/latest/api/token", header: map[string]string{"X-Aws-Ec2-Metadata-Token-Ttl-Seconds": "60"}})
		if err != nil {
			return Secret{}, fmt.Errorf("%w (a container needs a metadata hop limit of 2)", err)
		}
		q := question{url: at + "/latest/meta-data/iam/security-credentials/", proof: string(session)}
		q.header = map[string]string{"X-Aws-Ec2-Metadata-Token": q.proof}
		roles, err := h.ask(ctx, q)
		if err != nil {
			return Secret{}, fmt.Errorf("%w (the instance needs an instance profile)", err)
		}
		role, _, _ := strings.Cut(strings.TrimSpace(string(roles)), "\n")
		q.url += url.PathEscape(role)
		return h.roleKeys(ctx, q)
	})
}
