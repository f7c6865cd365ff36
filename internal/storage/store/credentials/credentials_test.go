package credentials

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// host has variables, NAME=value, and files, path:text, in one folder that is its home and its
// firmware. It has no network: finding credentials sends nothing.
func host(t testing.TB, things ...string) Host {
	dir := t.TempDir()
	env := map[string]string{"HOME": dir}
	for _, thing := range things {
		at := strings.IndexAny(thing, "=:")
		name, value := thing[:at], thing[at+1:]
		if thing[at] == '=' {
			env[name] = strings.ReplaceAll(value, "~", dir)
			continue
		}
		path := filepath.Join(dir, name)
		if os.MkdirAll(filepath.Dir(path), 0o700) != nil || os.WriteFile(path, []byte(value), 0o600) != nil {
			t.Fatalf("can't write %s", path)
		}
	}
	return Host{Lookup: func(name string) (string, bool) { return env[name], true }, Firmware: dir}
}

// found is the name of a cloud's credentials on a host, or why it has none.
func found(cloud string, h Host) string {
	var s *Source
	var err error
	switch cloud {
	case "aws":
		s, err = AWS(h, "")
	case "google":
		s, err = Google(h)
	default:
		var a Account
		a, err = Azure(h, "mine")
		s = a.Source
	}
	if err != nil {
		return err.Error()
	}
	return s.Name
}

func TestWhichAreFound(t *testing.T) {
	const (
		ec2, gce, azure = "sys_vendor:Amazon EC2\n", "product_name:Google Compute Engine\n", "chassis_asset_tag:" + azureAssetTag
		shared          = ".aws/credentials:[default]\naws_access_key_id=a\naws_secret_access_key=hidden"
		container       = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/1"
		web             = "AWS_WEB_IDENTITY_TOKEN_FILE=~/t"
		file            = "GOOGLE_APPLICATION_CREDENTIALS=~/f"
	)
	for _, c := range [][]string{
		{"aws", "AWS_ACCESS_KEY_ID is not set", gce, azure},
		{"aws", "the instance's role", ec2},
		{"aws", "AWS_ACCESS_KEY_ID is not set", ec2, "AWS_EC2_METADATA_DISABLED=True"},
		{"aws", "the container's role", ec2, container},
		{"aws", "the profile default", container, shared},
		{"aws", "the role r", shared, web, "AWS_ROLE_ARN=r"},
		{"aws", "the key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", web, "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=hidden"},
		{"aws", "AWS_SECRET_ACCESS_KEY is not set", ec2, "AWS_ACCESS_KEY_ID=a"},
		{"aws", "AWS_ROLE_ARN is not", web},
		{"aws", "no such profile", ec2, shared, "AWS_PROFILE=sso"},
		{"aws", "the role r of the profile default", shared, ".aws/config:[default]\nrole_arn=r\nsource_profile=default"},
		{"aws", "the AWS profile default: ", ec2, ".aws/config:[default]\nrole_arn=r\nsource_profile=gone"},
		{"aws", "has mfa_serial", shared, ".aws/config:[default]\nrole_arn=r\nsource_profile=default\nmfa_serial=m"},
		{"aws", "the instance's role", ec2, ".aws/config:[default]\nregion=eu-west-1"},
		{"aws", "an anonymous user", shared, "AWS_NO_SIGN_REQUEST=YES"},
		{"aws", "want true or false", "AWS_NO_SIGN_REQUEST=perhaps"},
		{"aws", "want https, or http to this host", "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://other.invalid/hidden"},

		{"google", "no credentials: set GOOGLE_APPLICATION_CREDENTIALS", ec2, azure},
		{"google", "the machine's service account", gce},
		{"google", "the machine's service account", "CLOUD_ML_JOB_ID=7"},
		{"google", "no credentials", "K_SERVICE=knative", "KUBERNETES_SERVICE_HOST=a"},
		{"google", "no credentials", gce, "NO_GCE_CHECK=true"},
		{"google", "the account in", gce, `.config/gcloud/application_default_credentials.json:{"type":"authorized_user"}`},
		{"google", "an anonymous user", file, "STORAGE_EMULATOR_HOST=localhost:1"},
		{"google", "/f: no such file", gce, file},
		{"google", "want the path of a file, not its content", `GOOGLE_APPLICATION_CREDENTIALS={"private_key":"hidden"}`},
		{"google", "want a JSON credentials file", file, "f:hidden"},
		{"google", `type "other": want`, file, `f:{"type":"other"}`},

		{"azure", "no credentials: set AZURE_STORAGE_KEY", ec2, gce, "sys_vendor:Microsoft Corporation"},
		{"azure", "the managed identity", azure},
		{"azure", "no credentials", azure, "AZURE_TOKEN_CREDENTIALS=dev"},
		{"azure", "AZURE_TENANT_ID is not set", "AZURE_CLIENT_SECRET=hidden", "AZURE_CLIENT_ID=c"},
		{"azure", "want an account key, in base64", "AZURE_STORAGE_KEY=hidden!"},
		{"azure", "no credentials", "AZURE_STORAGE_ACCOUNT=other", "AZURE_STORAGE_KEY=a2V5"},
		{"azure", "no credentials", "AZURE_STORAGE_CONNECTION_STRING=AccountName=other;AccountKey=a2V5"},
		{"azure", "the SAS in AZURE_STORAGE_CONNECTION_STRING", "AZURE_STORAGE_CONNECTION_STRING=BlobEndpoint=https://mine.invalid/;SharedAccessSignature=sig=hidden"},
		{"azure", "must contain AccountName or BlobEndpoint", "AZURE_STORAGE_CONNECTION_STRING=hidden"},
		{"azure", "want only the SAS token", "AZURE_STORAGE_SAS_TOKEN=https://mine.invalid/c?sv=1&sig=hidden"},
		{"azure", "expired at 2020-01-02T03:04:00Z", "AZURE_STORAGE_SAS_TOKEN=se=2020-01-02T03:04Z&sig=hidden"},
	} {
		if got := found(c[0], host(t, c[2:]...)); !strings.Contains(got, c[1]) || strings.Contains(got, "hidden") {
			t.Errorf("%s with %q: %s, want %s", c[0], c[2:], got, c[1])
		}
	}
}

func TestAnotherAccountsEndpointIsNotUsed(t *testing.T) {
	a, err := Azure(host(t, "AZURE_STORAGE_ACCOUNT=other", "AZURE_STORAGE_SERVICE_ENDPOINT=https://other.invalid", "chassis_asset_tag:"+azureAssetTag), "mine")
	if err != nil || a.Endpoint != "https://mine.blob.core.windows.net" {
		t.Errorf("the account is at %s, %v", a.Endpoint, err)
	}
}

// While one caller waits for a slow issuer, the others go on with what is still valid.
func TestARefreshHoldsUpOneCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		s := refreshed("a role", func(context.Context) (Secret, error) {
			asked++
			<-time.After(5 * time.Second)
			return Secret{Token: fmt.Sprint(asked), Expires: time.Now().Add(time.Hour)}, nil
		})
		get := func(want string) {
			if got, err := s.Get(t.Context()); got.Token != want || err != nil {
				t.Errorf("token %q, %v, want %s", got.Token, err, want)
			}
		}
		go get("1")
		get("1")
		<-time.After(56 * time.Minute)
		go get("2")
		synctest.Wait()
		get("1")
		<-time.After(6 * time.Second)
		s.Reject(Secret{Token: "1"}) // a late refusal of the old one costs no refresh
		get("2")
	})
}

// FuzzFiles: whatever is in a file or a variable gives credentials or an error, and no panic.
func FuzzFiles(f *testing.F) {
	for _, s := range []string{"[default]\na=b", `{"type":"service_account"}`, "AccountName=mine;SharedAccessSignature=sig=1&se=2", "<a><Error/></a>"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, text string) {
		h := host(t, ".aws/credentials:"+text, "GOOGLE_APPLICATION_CREDENTIALS=~/.aws/credentials", "AZURE_STORAGE_CONNECTION_STRING="+text)
		code, message := reason([]byte(text))
		for _, said := range []string{found("aws", h), found("google", h), found("azure", h), Line([]string{"400", code, message})} {
			if said == "" {
				t.Errorf("nothing is said about %q", text)
			}
		}
	})
}

// unplugged is a network that dials nothing, and fails a test that uses it.
type unplugged struct{ *testing.T }

func (u unplugged) RoundTrip(r *http.Request) (*http.Response, error) {
	u.Errorf("%s was asked", r.URL.Host)
	return nil, errors.New("unplugged")
}

// What the libraries find wrong is final and shows no secret, and off EC2 they ask no metadata service.
func TestFilesThatGiveNoCredentials(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_EC2_METADATA_DISABLED"} {
		t.Setenv(name, "")
	}
	const (
		file     = "GOOGLE_APPLICATION_CREDENTIALS=~/f"
		external = `f:{"type":"external_account","audience":"a","subject_token_type":"t","token_url":"http://127.0.0.1:1","credential_source":`
	)
	for _, c := range [][]string{
		{"not on EC2", ".aws/config:[default]\nrole_arn=r\ncredential_source=Ec2InstanceMetadata\ndefaults_mode=auto"},
		{"does not print credentials as JSON", ".aws/config:[default]\ncredential_process=echo hidden"},
		{"run aws sso login --profile default", ".aws/config:[default]\nsso_start_url=http://127.0.0.1:1\nsso_region=r\nsso_account_id=1\nsso_role_name=r"},
		{"private key should be", file, `f:{"type":"service_account","private_key":"hidden"}`},
		{"not on EC2", file, external + `{"environment_id":"aws1","url":"` + linkLocal + `/role"}}`},
	} {
		h := host(t, c[1:]...)
		h.Transport = unplugged{t}
		s, err := AWS(h, "eu-west-1")
		if c[1] == file {
			s, err = Google(h)
		}
		if err == nil {
			_, err = s.Get(t.Context())
		}
		if said := fmt.Sprint(err); !errors.Is(err, ErrDenied) || !strings.Contains(said, c[0]) || strings.Contains(said, "hidden") {
			t.Errorf("%q: %v, want %s", c[1:], err, c[0])
		}
	}
}

func TestAProfileIsReadAgain(t *testing.T) {
	const keys = "[default]\naws_access_key_id=a\naws_secret_access_key="
	h := host(t, ".aws/credentials:"+keys+"old")
	h.Transport = unplugged{t}
	s, err := AWS(h, "eu-west-1")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"old", "new"} {
		got, err := s.Get(t.Context())
		if got.Key != want || err != nil {
			t.Fatalf("key %q, %v, want %s", got.Key, err, want)
		}
		if err := os.WriteFile(h.atHome(".aws/credentials"), []byte(keys+"new"), 0o600); err != nil {
			t.Fatal(err)
		}
		s.Reject(got)
	}
}
