//go:build !train

package credentials

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// awsFromSDK selects one of the SDK's credential providers. The SDK's default chain is unsuitable: it reads this
// process's environment instead of the job's, and queries the metadata service on any machine.
func awsFromSDK(h Host, region string) (*Source, error) {
	if h.Variable("AWS_WEB_IDENTITY_TOKEN_FILE") != "" {
		return webIdentity(h, region)
	}
	metadata, err := h.ec2Metadata()
	if err != nil {
		return nil, err
	}
	if s, err := profile(h, region, metadata); s != nil || err != nil {
		return s, err
	}
	if h.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI") != "" {
		return containerRole(h)
	}
	if metadata == "" {
		return nil, errors.New("no role or profile provides credentials, and AWS_ACCESS_KEY_ID is not set")
	}
	return instanceRole(h, metadata), nil
}

// ec2Metadata returns the URL of the instance metadata service, or "" if it must not be queried.
func (h Host) ec2Metadata() (string, error) {
	at, err := h.Endpoint("AWS_EC2_METADATA_SERVICE_ENDPOINT")
	if err != nil || strings.EqualFold(h.Variable("AWS_EC2_METADATA_DISABLED"), "true") {
		return "", err
	}
	if at == "" && (h.firmwareContains("sys_vendor", "amazon ec2") || h.firmwareContains("bios_version", "amazon")) {
		at = linkLocal
	}
	return at, nil
}

// retrieve gets credentials from an AWS SDK provider and converts them to a Secret. The provider must send its HTTP
// requests through e.
func (e *exchange) retrieve(provider aws.CredentialsProvider) (Secret, error) {
	keys, err := provider.Retrieve(e.ctx)
	if err != nil {
		return Secret{}, e.explain(err)
	}
	if !keys.HasKeys() {
		return Secret{}, errNoSecret
	}
	s := Secret{ID: keys.AccessKeyID, Key: keys.SecretAccessKey, Token: keys.SessionToken}
	if keys.CanExpire {
		s.Expires = keys.Expires
	}
	return s, nil
}

// stsAt returns an option that points an STS client at a URL, or at the default endpoint for "".
func stsAt(at string) func(*sts.Options) {
	return func(o *sts.Options) {
		if at != "" {
			o.BaseEndpoint = &at
		}
	}
}

// identityToken is a web identity token that has already been read from its file. It implements
// stscreds.IdentityTokenRetriever.
type identityToken string

func (t identityToken) GetIdentityToken() ([]byte, error) { return []byte(t), nil }

// webIdentity returns a Source that exchanges the token in AWS_WEB_IDENTITY_TOKEN_FILE, such as a Kubernetes pod's,
// for temporary keys of the role AWS_ROLE_ARN.
func webIdentity(h Host, region string) (*Source, error) {
	role := h.Variable("AWS_ROLE_ARN")
	if role == "" {
		return nil, errors.New("AWS_WEB_IDENTITY_TOKEN_FILE is set, but AWS_ROLE_ARN is not")
	}
	at, err := h.AWSEndpoint("sts")
	if err != nil {
		return nil, err
	}
	return refreshed("the role "+role, func(ctx context.Context) (Secret, error) {
		token, err := readSecret(h.Variable("AWS_WEB_IDENTITY_TOKEN_FILE"))
		if err != nil {
			return Secret{}, err
		}
		e := &exchange{host: h, ctx: ctx}
		client := sts.New(sts.Options{Region: region, HTTPClient: e, Retryer: aws.NopRetryer{}}, stsAt(at))
		return e.retrieve(stscreds.NewWebIdentityRoleProvider(client, role, identityToken(token), func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(h.Variable("AWS_ROLE_SESSION_NAME"), "gorun")
		}))
	}).from(h.Variable("AWS_WEB_IDENTITY_TOKEN_FILE")), nil
}

// agents lists the addresses at which ECS and EKS serve container credentials.
var agents = []string{"169.254.170.2", "169.254.170.23", "fd00:ec2::23"}

// containerRole returns the credentials of an ECS, Batch or SageMaker task, or of EKS Pod Identity.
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
		token := h.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")
		if file := h.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); file != "" {
			if token, err = readSecret(file); err != nil {
				return Secret{}, err
			}
		}
		e := &exchange{host: h, ctx: ctx}
		return e.retrieve(endpointcreds.New(at, func(o *endpointcreds.Options) {
			o.HTTPClient, o.Retryer, o.AuthorizationToken = e, aws.NopRetryer{}, token
		}))
	}).from(h.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")), nil
}

func onThisHost(name string) bool {
	ip, _ := netip.ParseAddr(name) // the zero address is not a loopback address
	return name == "localhost" || ip.IsLoopback() || slices.Contains(agents, name)
}

// instanceRole gets credentials from the instance metadata service (IMDSv2).
func instanceRole(h Host, at string) *Source {
	return refreshed("the instance's role", func(ctx context.Context) (Secret, error) {
		e := &exchange{host: h, ctx: ctx}
		client := imds.New(imds.Options{
			Endpoint: at, HTTPClient: e, Retryer: aws.NopRetryer{}, ClientEnableState: imds.ClientEnabled,
			EnableFallback: aws.FalseTernary, DisableDefaultTimeout: true,
		})
		s, err := e.retrieve(ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = client }))
		switch {
		case err != nil && e.answers == 0:
			err = fmt.Errorf("%w (a container needs a metadata hop limit of 2)", err)
		case err != nil && e.answers == 1:
			err = fmt.Errorf("%w (the instance needs an instance profile)", err)
		}
		return s, err
	})
}
