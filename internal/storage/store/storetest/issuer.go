package storetest

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// life is how long the credentials that the fake services issue are valid.
const life = time.Hour

// An issuer fakes the credential services of all three clouds. Each enforces the same requirements as the real
// service.
type issuer struct {
	dir        string
	routes     *http.ServeMux
	accountKey func() *rsa.PrivateKey // of a service account

	lock    sync.Mutex
	tokens  map[string]time.Time // expiry time by token
	proof   string               // current contents of the pod's token file
	issued  int
	refused int
	down    bool
}

// The long-lived secrets with which test clients log in to the fake credential services.
const password, session = "password-of-tests", "session-of-tests"

func newIssuer(dir string) *issuer {
	i := &issuer{dir: dir, routes: http.NewServeMux(), tokens: map[string]time.Time{}}
	i.accountKey = sync.OnceValue(func() *rsa.PrivateKey {
		key, err := rsa.GenerateKey(rand.Reader, 1024) // small, because tests generate many keys
		must(err)
		return key
	})
	i.Rotate()
	const (
		keys   = `{"Code":"Success","AccessKeyId":"` + key + `","SecretAccessKey":"` + secret + `","Token":"$TOKEN","Expiration":"$TIME"}`
		bearer = `{"access_token":"$TOKEN","expires_in":3600}`
		azure  = `{"access_token":"$TOKEN","expires_on":"$UNIX"}`
		roles  = "GET /latest/meta-data/iam/security-credentials/"
		sts    = "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>" + key +
			"</AccessKeyId><SecretAccessKey>" + secret +
			"</SecretAccessKey><SessionToken>$TOKEN</SessionToken><Expiration>$TIME</Expiration></Credentials>" +
			"</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
		resource = "resource=https://storage.azure.com/"
	)
	i.route("GET /-/container", keys, has("Authorization:$PROOF"))
	i.route("POST /-/sts", sts, has("Action=AssumeRoleWithWebIdentity", "RoleArn=arn:trainer", "RoleSessionName=gorun", "WebIdentityToken=$PROOF"))
	assumed := strings.ReplaceAll(sts, "WithWebIdentity", "")
	i.route("POST /-/assume", assumed, has("Action=AssumeRole", "RoleArn=arn:trainer"), func(r *http.Request, _ string) bool {
		return strings.Contains(r.Header.Get("Authorization"), "Credential=user/")
	})
	i.route("PUT /latest/api/token", session, has("X-Aws-Ec2-Metadata-Token-Ttl-Seconds:300"))
	i.route(roles+"{$}", "trainer\n", has("X-Aws-Ec2-Metadata-Token:"+session))
	i.route(roles+"trainer", keys, has("X-Aws-Ec2-Metadata-Token:"+session))

	i.route("GET /computeMetadata/v1/instance/service-accounts/default/token", bearer, has("Metadata-Flavor:Google"))
	i.route("POST /-/account", bearer, has("grant_type=urn:ietf:params:oauth:grant-type:jwt-bearer"), i.signed)
	i.route("POST /-/user", bearer, has("grant_type=refresh_token", "client_id=gcloud", "client_secret="+session, "refresh_token="+password))
	i.route("POST /-/workforce", bearer, has("grant_type=refresh_token", "refresh_token="+password))
	exchange := has("grant_type=urn:ietf:params:oauth:grant-type:token-exchange", "audience=pool", "subject_token_type=jwt", "subject_token=$PROOF")
	i.route("POST /-/exchange", bearer, exchange)
	i.route("GET /-/subject", `{"value":"$PROOF"}`, has("Metadata:true"))
	i.route("POST /-/federate", `{"access_token":"`+session+`","expires_in":3600}`, exchange)
	i.route("POST /-/impersonate", `{"accessToken":"$TOKEN","expireTime":"$TIME"}`, has("Authorization:Bearer "+session))

	application := has("grant_type=client_credentials", "client_id=trainer", "scope=https://storage.azure.com/.default")
	i.route("POST /-/secret/oauth2/v2.0/token", bearer, application, has("client_secret="+password))
	i.route("POST /-/federated/oauth2/v2.0/token", bearer, application,
		has("client_assertion_type=urn:ietf:params:oauth:client-assertion-type:jwt-bearer", "client_assertion=$PROOF"))
	i.route("GET /metadata/identity/oauth2/token", azure, has("Metadata:true", "api-version=2018-02-01", resource))
	i.route("GET /-/identity", azure, has("X-Identity-Header:"+password, "api-version=2019-08-01", resource))
	i.route("GET /-/msi", azure, has("Secret:"+password, "api-version=2017-09-01", "clientid=trainer", resource))
	return i
}

// A condition is a requirement that a credentials request must meet.
type condition func(r *http.Request, proof string) bool

// has returns a condition that a request has the given headers, written Name:value, and form or query fields,
// written name=value.
func has(wanted ...string) condition {
	return func(r *http.Request, proof string) bool {
		for _, want := range wanted {
			at := strings.IndexAny(want, ":=")
			got := r.FormValue(want[:at])
			if want[at] == ':' {
				got = r.Header.Get(want[:at])
			}
			if got != strings.ReplaceAll(want[at+1:], "$PROOF", proof) {
				return false
			}
		}
		return true
	}
}

// signed reports whether r carries an unexpired JWT assertion that the test service account has signed.
func (i *issuer) signed(r *http.Request, _ string) bool {
	parts := strings.Split(r.FormValue("assertion"), ".")
	if len(parts) != 3 {
		return false
	}
	var claims struct {
		Iss, Aud, Scope string
		Iat, Exp        int64
	}
	text, _ := base64.RawURLEncoding.DecodeString(parts[1])
	signature, _ := base64.RawURLEncoding.DecodeString(parts[2])
	sum, now := sha256.Sum256([]byte(parts[0]+"."+parts[1])), time.Now().Unix()
	return rsa.VerifyPKCS1v15(&i.accountKey().PublicKey, crypto.SHA256, sum[:], signature) == nil && json.Unmarshal(text, &claims) == nil &&
		claims.Iss == "trainer@tests" && strings.HasSuffix(claims.Aud, r.URL.Path) && strings.Contains(claims.Scope, "devstorage") &&
		claims.Iat <= now && now < claims.Exp && claims.Exp-claims.Iat <= 3600
}

func (i *issuer) route(pattern, answer string, conditions ...condition) {
	i.routes.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		i.lock.Lock()
		defer i.lock.Unlock()
		if i.down {
			http.Error(w, "down", http.StatusServiceUnavailable)
			return
		}
		for _, met := range conditions {
			if !met(r, i.proof) { // echo the request, as a careless service might
				http.Error(w, fmt.Sprintf(`{"error":"invalid_grant","error_description":%q}`, r.Header.Get("Authorization")+r.Form.Encode()), http.StatusBadRequest)
				return
			}
		}
		token, until := "token-"+rand.Text(), time.Now().Add(life)
		if strings.Contains(answer, "$TOKEN") {
			i.tokens[token] = until
			i.issued++
		}
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "300")
		fields := strings.NewReplacer("$TOKEN", token, "$PROOF", i.proof, "$TIME", until.UTC().Format(time.RFC3339), "$UNIX", fmt.Sprint(until.Unix()))
		fmt.Fprint(w, fields.Replace(answer))
	})
}

func (i *issuer) valid(token string) bool {
	i.lock.Lock()
	defer i.lock.Unlock()
	if time.Now().Before(i.tokens[token]) {
		return true
	}
	i.refused++
	return false
}

// Rotate replaces the token in the pod's token file, as Kubernetes does. The previous token becomes invalid.
func (i *issuer) Rotate() {
	i.lock.Lock()
	defer i.lock.Unlock()
	i.proof = "proof-" + rand.Text()
	i.file("token", i.proof+"\n")
}

func (i *issuer) file(name, text string) (path string) {
	path = filepath.Join(i.dir, name)
	must(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Revoke invalidates all issued credentials.
func (i *issuer) Revoke() {
	i.lock.Lock()
	defer i.lock.Unlock()
	clear(i.tokens)
}

// Outage makes the credential services return 503 if down is true, and restores them otherwise.
func (i *issuer) Outage(down bool) {
	i.lock.Lock()
	defer i.lock.Unlock()
	i.down = down
}

// Tokens returns the number of credentials issued, and the number of requests that used invalid ones.
func (i *issuer) Tokens() (issued, refused int) {
	i.lock.Lock()
	defer i.lock.Unlock()
	return i.issued, i.refused
}
