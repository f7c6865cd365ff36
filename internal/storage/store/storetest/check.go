package storetest

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
)

// The credentials and region of the test store.
const (
	key, secret, region = "key", "s3-secret-of-tests", "eu-test-1"
	account, accountKey = "tests", "azure-key-of-tests"
)

// An errorResponse holds the status and code that each provider returns for one kind of error.
type errorResponse map[string]struct {
	status int
	code   string
}

var (
	busy            = errorResponse{"s3": {503, "SlowDown"}, "gs": {503, "Backend Error"}, "az": {503, "ServerBusy"}}
	forbidden       = errorResponse{"s3": {403, "AccessDenied"}, "gs": {403, "Permission denied"}, "az": {403, "AuthorizationPermissionMismatch"}}
	unauthenticated = errorResponse{"s3": {403, "SignatureDoesNotMatch"}, "gs": {401, "Invalid Credentials"}, "az": {403, "AuthenticationFailed"}}
	expired         = errorResponse{"s3": {400, "ExpiredToken"}, "gs": {401, "Invalid Credentials"}, "az": {401, "InvalidAuthenticationInfo"}}
	damaged         = errorResponse{"s3": {400, "XAmzContentSHA256Mismatch"}, "gs": {400, "Provided CRC32C doesn't match"}, "az": {400, "Md5Mismatch"}}
	noChecksum      = errorResponse{"s3": {400, "InvalidRequest"}} // as in a bucket with Object Lock
	wrongRegion     = errorResponse{"s3": {400, "AuthorizationHeaderMalformed"}}
	noBucket        = errorResponse{"s3": {404, "NoSuchBucket"}, "gs": {404, "The specified bucket does not exist."}, "az": {404, "ContainerNotFound"}}
	noObject        = errorResponse{"gs": {404, "No such object"}, "az": {404, "BlobNotFound"}}
	changed         = errorResponse{"gs": {412, "Precondition Failed"}, "az": {412, "ConditionNotMet"}}
	exists          = errorResponse{"az": {409, "BlobAlreadyExists"}}
	noBlock         = errorResponse{"az": {400, "InvalidBlockList"}}
)

func (s *Server) refuse(w http.ResponseWriter, a errorResponse) { a.write(w, s.scheme) }

func (a errorResponse) write(w http.ResponseWriter, scheme string) {
	status, code := a[scheme].status, a[scheme].code
	text := fmt.Sprintf("<Error><Code>%s</Code><Message>said the store\nRequestId:1</Message></Error>", code)
	switch scheme {
	case "gs":
		text = fmt.Sprintf(`{"error":{"code":%d,"message":%q}}`, status, code)
	case "az":
		w.Header().Set("X-Ms-Error-Code", code)
	case "s3":
		w.Header().Set("X-Amz-Bucket-Region", region)
	}
	http.Error(w, text, status)
}

// serve performs the checks that real clouds perform but emulators may skip, then forwards the request to the
// store.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	check := map[string]func(*http.Request, []byte) errorResponse{"s3": s.checkS3, "gs": s.checkGCS, "az": s.checkAzure}[s.scheme]
	if refusal := check(r, readBody(r)); refusal != nil {
		s.refuse(w, refusal)
		return
	}
	r.Header.Del("Expect") // already handled
	s.execute(w, r)
}

func (s *Server) checkS3(r *http.Request, body []byte) errorResponse {
	fields := strings.FieldsFunc(r.Header.Get("Authorization"), func(r rune) bool { return strings.ContainsRune(" ,=", r) })
	if len(fields) != 7 || !strings.HasPrefix(fields[2], key+"/") {
		return unauthenticated
	}
	scope, names, signature := fields[2][len(key)+1:], fields[4], fields[6]
	if !strings.Contains(scope, "/"+region+"/") {
		return wrongRegion
	}
	claimed := r.Header.Get("X-Amz-Content-Sha256")
	text := r.Method + "\n" + r.URL.EscapedPath() + "\n" + strings.ReplaceAll(r.URL.Query().Encode(), "+", "%20") + "\n"
	for name := range strings.SplitSeq(names, ";") {
		if name == "host" {
			text += "host:" + r.Host + "\n"
		} else {
			text += name + ":" + r.Header.Get(name) + "\n"
		}
	}
	mac := []byte("AWS4" + secret)
	for part := range strings.SplitSeq(scope, "/") {
		mac = keyed(mac, part)
	}
	mac = keyed(mac, fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, sha256.Sum256([]byte(text+"\n"+names+"\n"+claimed))))
	sum := sha256.Sum256(body)
	switch token := r.Header.Get("X-Amz-Security-Token"); {
	case hex.EncodeToString(mac) != signature:
		return unauthenticated
	case token != "" && !s.valid(token):
		return expired
	case fmt.Sprintf("%x", sum) != claimed:
		return damaged
	case r.Method == http.MethodPut && r.Header.Get("Content-Md5") != md5Of(body) && r.Header.Get("X-Amz-Checksum-Sha256") != encode(sum[:]):
		return noChecksum
	}
	return nil
}

func (s *Server) checkGCS(r *http.Request, body []byte) errorResponse {
	switch {
	case !s.valid(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")):
		return expired
	case !strings.Contains(r.URL.Path, "/storage/v1/b/"+Bucket+"/o"):
		return noBucket
	case r.Method == http.MethodPost && r.Header.Get("X-Goog-Hash") != "crc32c="+crc32c(body):
		return damaged
	}
	return nil
}

func (s *Server) checkAzure(r *http.Request, body []byte) errorResponse {
	way, proof, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	query := r.URL.Query()
	switch {
	case way == "Bearer" && !s.valid(proof):
		return expired
	case way == "Bearer": // azurite accepts tokens only over TLS
		r.Header.Del("Authorization")
		r.URL.RawQuery += "&" + SAS(time.Now().Add(time.Hour))
	case way == "SharedKey" && proof == account+":"+signAzure(sharedKeyText(r)):
	case way != "" || query.Get("sig") != signAzure(sasText(query)):
		return unauthenticated
	}
	if r.Method == http.MethodPut && r.Header.Get("Content-Md5") != md5Of(body) {
		return damaged
	}
	return nil
}

func sharedKeyText(r *http.Request) string {
	text := r.Method
	const headerNames = "Content-Encoding Content-Language Content-Length Content-Md5 Content-Type Date " +
		"If-Modified-Since If-Match If-None-Match If-Unmodified-Since Range"
	for name := range strings.FieldsSeq(headerNames) {
		text += "\n"
		if name != "Content-Length" {
			text += r.Header.Get(name)
		} else if r.ContentLength > 0 {
			text += fmt.Sprint(r.ContentLength)
		}
	}
	var headers, query []string
	for name, values := range r.Header {
		if name = strings.ToLower(name); strings.HasPrefix(name, "x-ms-") {
			headers = append(headers, "\n"+name+":"+values[0])
		}
	}
	for name, values := range r.URL.Query() {
		query = append(query, "\n"+name+":"+values[0])
	}
	slices.Sort(headers)
	slices.Sort(query)
	return text + strings.Join(headers, "") + "\n/" + account + r.URL.EscapedPath() + strings.Join(query, "")
}

// SAS returns a shared access signature with full access to the test account.
func SAS(expires time.Time) string {
	query := url.Values{"sv": {"2021-12-02"}, "ss": {"b"}, "srt": {"sco"}, "sp": {"rwdlc"}, "se": {expires.UTC().Format(time.RFC3339)}}
	query.Set("sig", signAzure(sasText(query)))
	return query.Encode()
}

func sasText(query url.Values) string {
	text := account + "\n"
	for name := range strings.FieldsSeq("sp ss srt st se sip spr sv ses") {
		text += query.Get(name) + "\n"
	}
	return text
}

func signAzure(text string) string { return encode(keyed([]byte(accountKey), text)) }

func keyed(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func encode(b []byte) string { return base64.StdEncoding.EncodeToString(b) }

func md5Of(b []byte) string {
	sum := md5.Sum(b)
	return encode(sum[:])
}

func crc32c(b []byte) string {
	return encode(binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))))
}
