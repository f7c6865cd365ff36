//go:build !train

package credentials

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// profile returns the credentials that ~/.aws/config and ~/.aws/credentials describe: keys, an
// assumed role, SSO or a credential process. It returns nil if the profile has none. metadata is
// the URL of the instance metadata service, or "".
func profile(h Host, region, metadata string) (*Source, error) {
	name := h.awsProfileName()
	configs := []string{h.awsConfigFile()}
	keys := []string{cmp.Or(h.Variable("AWS_SHARED_CREDENTIALS_FILE"), h.atHome(".aws/credentials"), os.DevNull)}
	p, err := config.LoadSharedConfigProfile(context.Background(), name, func(o *config.LoadSharedConfigOptions) {
		o.ConfigFiles, o.CredentialsFiles = configs, keys
	})
	_, missing := err.(config.SharedConfigProfileNotExistError) // not unwrapped: a missing source_profile is an error
	switch {
	case missing && h.Variable("AWS_PROFILE") == "":
		return nil, nil
	case missing:
		return nil, fmt.Errorf("AWS_PROFILE=%s: ~/.aws/config and ~/.aws/credentials have no such profile", name)
	case err != nil:
		return nil, fmt.Errorf("the AWS profile %s: %s", name, Line([]string{err.Error()}))
	case p.MFASerial != "":
		return nil, fmt.Errorf("the AWS profile %s has mfa_serial, and a job cannot prompt for an MFA code: use SSO or credential_process", name)
	case !p.Credentials.HasKeys() && p.RoleARN+p.CredentialProcess+p.SSOSessionName+p.SSOStartURL+p.LoginSession+p.WebIdentityTokenFile == "":
		return nil, nil
	}
	at, err := h.AWSEndpoint("sts")
	if err != nil {
		return nil, err
	}
	who := "the profile " + name
	if p.RoleARN != "" {
		who = "the role " + p.RoleARN + " of " + who
	}
	return refreshed(who, func(ctx context.Context) (Secret, error) {
		e := &exchange{host: h, ctx: ctx, offEC2: metadata == ""}
		loaded, err := config.LoadDefaultConfig(ctx, // reload each time, because the files may be rewritten
			config.WithSharedConfigProfile(name), config.WithSharedConfigFiles(configs), config.WithSharedCredentialsFiles(keys),
			config.WithRegion(region), config.WithEC2IMDSEndpoint(metadata), config.WithLogger(logging.Nop{}),
			config.WithDefaultsMode(aws.DefaultsModeLegacy), // "auto" would query the metadata service
			config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }),
			config.WithAPIOptions([]func(*middleware.Stack) error{e.intercept}),
			config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
				if client, ok := o.Client.(*sts.Client); ok {
					o.Client = sts.New(client.Options(), stsAt(at))
				}
			}),
			config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
				if client, ok := o.Client.(*sts.Client); ok {
					o.Client = sts.New(client.Options(), stsAt(at))
				}
			}),
		)
		if err != nil {
			return Secret{}, e.explain(err)
		}
		s, err := e.retrieve(withoutOutput{loaded.Credentials})
		if errors.Is(err, ErrDenied) && p.SSOSessionName+p.SSOStartURL != "" {
			err = fmt.Errorf("%w: run aws sso login --profile %s", err, name)
		}
		return s, err
	}).from(configs[0], keys[0]), nil
}

// intercept routes an SDK client's requests through e. config.WithHTTPClient can't be used, because the SDK rejects
// custom clients when AWS_CA_BUNDLE is set.
func (e *exchange) intercept(stack *middleware.Stack) error {
	return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("gorun", func(
		ctx context.Context, in middleware.DeserializeInput, _ middleware.DeserializeHandler,
	) (middleware.DeserializeOutput, middleware.Metadata, error) {
		resp, metadata, err := smithyhttp.NewClientHandlerWithOptions(e).Handle(ctx, in.Request)
		return middleware.DeserializeOutput{RawResponse: resp}, metadata, err
	}), middleware.After)
}

// withoutOutput removes a credential process's output from errors, where the SDK would quote it.
type withoutOutput struct{ aws.CredentialsProvider }

func (p withoutOutput) Retrieve(ctx context.Context) (aws.Credentials, error) {
	keys, err := p.CredentialsProvider.Retrieve(ctx)
	if err != nil && strings.Contains(err.Error(), "parse failed of process output") {
		err = errors.New("its credential_process does not print credentials as JSON")
	}
	return keys, err
}
