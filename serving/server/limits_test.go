package server

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
	pb "github.com/gorun-ml/gorun/serving/rpc/inferencepb"
)

// listen serves models on a port of this machine until the test ends.
func listen(t *testing.T, models *repository.Repository, c Config) (s *Server, address string) {
	t.Helper()
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s = New(models, c)
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, l, 10*time.Second) }()
	t.Cleanup(func() {
		stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
		models.Close()
	})
	return s, l.Addr().String()
}

// TestABodyThatDoesNotCome is answered, and not cut off.
func TestABodyThatDoesNotCome(t *testing.T) {
	models := new(repository.Repository)
	models.Put(version(1))
	_, address := listen(t, models, Config{Time: 200 * time.Millisecond})
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprintf(c, "POST /v2/models/sum/infer HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusRequestTimeout {
		t.Errorf("%s, want 408", response.Status)
	}
}

// TestARequestThatWaitsTooLong is answered while the model is busy still.
func TestARequestThatWaitsTooLong(t *testing.T) {
	m := slow{begun: make(chan struct{}), let: make(chan struct{})}
	models := new(repository.Repository)
	models.Put(&repository.Version{Model: "sum", Number: 1, Queue: queue.New([]serving.Model{m}, 8, 64, nil)})
	_, address := listen(t, models, Config{Time: 200 * time.Millisecond})
	url := "http://" + address + "/v2/models/sum/infer"
	first := make(chan int, 1)
	go func() {
		status, _ := ask(t, "POST", url, two)
		first <- status
	}()
	<-m.begun
	if status, got := ask(t, "POST", url, two); status != http.StatusGatewayTimeout {
		t.Errorf("%d %s, want 504", status, got)
	}
	if _, got := ask(t, "GET", "http://"+address+"/metrics", ""); !strings.Contains(got, `nv_inference_pending_request_count{model="sum",version="1"} 1`) {
		t.Errorf("metrics without the request that no worker has taken: %s", got)
	}
	close(m.let)
	if status := <-first; status != http.StatusOK {
		t.Errorf("the request that was computed: %d", status)
	}
}

// TestBytesUnderWayAreBounded has one client send most of what the server takes at once.
func TestBytesUnderWayAreBounded(t *testing.T) {
	models := new(repository.Repository)
	models.Put(version(1))
	const most = 256 << 10
	s, address := listen(t, models, Config{Bodies: most})
	url := "http://" + address + "/v2/models/sum/infer"
	body, more := io.Pipe()
	answered := make(chan string, 1)
	go func() {
		response, err := http.Post(url, "application/json", body)
		if err != nil {
			answered <- err.Error()
			return
		}
		response.Body.Close()
		answered <- response.Status
	}()
	large := strings.Repeat(" ", most/2-4096)
	if _, err := io.WriteString(more, large); err != nil {
		t.Fatal(err)
	}
	for s.bodies.held.Load() < int64(len(large)) { // until it has all the memory that it needs
		ask(t, "GET", "http://"+address+"/v2", "")
	}
	if status, got := ask(t, "POST", url, strings.Repeat(large, 2)); status != http.StatusServiceUnavailable || !strings.Contains(got, "too much request data") {
		t.Errorf("beyond the bound: %d %s", status, got)
	}
	if status, got := ask(t, "POST", url, two); status != http.StatusOK {
		t.Errorf("a small one beside them: %d %s", status, got)
	}
	io.WriteString(more, two)
	more.Close()
	if got := <-answered; got != "200 OK" {
		t.Errorf("the large one: %s", got)
	}
	for s.bodies.held.Load() != 0 { // until the last request has ended
		ask(t, "GET", "http://"+address+"/v2", "")
	}
}

func TestAPlatformMayChooseAnyPath(t *testing.T) {
	for _, path := range []string{"/v2/health/ready", "/ping", "/v1/models", "/{", "/healthy"} {
		h, _ := start(t, Config{Token: "secret", Routes: Routes{Health: path, Predict: path}})
		url := h.URL + strings.ReplaceAll(path, "{", "%7B")
		if status, got := ask(t, "GET", url, ""); status != 200 {
			t.Errorf("health on %s without a token: %d %s", path, status, got)
		}
		if status, _ := ask(t, "POST", url, `{"instances":[[1,2]]}`); status != 401 {
			t.Errorf("a prediction on %s without a token: %d", path, status)
		}
		if status, got := ask(t, "POST", url, `{"instances":[[1,2]]}`, "Authorization", "Bearer secret"); status != 200 || !strings.Contains(got, "203") {
			t.Errorf("a prediction on %s: %d %s", path, status, got)
		}
	}
}

// TestAnswersThatAreNoNumbers names them: in JSON they can't be told, in binary they can.
func TestAnswersThatAreNoNumbers(t *testing.T) {
	h, _ := start(t, Config{})
	for path, body := range map[string]string{
		"/v2/models/sum/infer":   `{"inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[3e38,3e38]}]}`,
		"/v1/models/sum:predict": `{"instances":[[3e38,3e38]]}`,
	} {
		if status, got := ask(t, "POST", h.URL+path, body); status != http.StatusUnprocessableEntity || !strings.Contains(got, "y has +Inf at element 0") {
			t.Errorf("%s: %d %s", path, status, got)
		}
	}
	status, got := ask(t, "POST", h.URL+"/v2/models/sum/infer", `{"parameters":{"binary_data_output":true},"inputs":[{"name":"x","datatype":"FP32","shape":[1,2],"data":[3e38,3e38]}]}`)
	if status != 200 || !math.IsInf(float64(math.Float32frombits(binary.LittleEndian.Uint32([]byte(got[len(got)-4:])))), 1) {
		t.Errorf("in binary: %d %q", status, got)
	}
}

// renamed is a model whose input has another name.
type renamed struct{ sum }

func (renamed) Inputs() []serving.Spec {
	return []serving.Spec{{Name: "z", Type: serving.FP32, Shape: []int{serving.Open, 2}}}
}

// TestRowsAreReadForTheVersionThatAnswers splits requests between versions with other inputs.
func TestRowsAreReadForTheVersionThatAnswers(t *testing.T) {
	h, models := start(t, Config{})
	models.Put(&repository.Version{Model: "sum", Number: 300, Queue: queue.New([]serving.Model{renamed{sum{300}}}, 8, 64, nil)})
	if err := models.Split("sum", repository.Share{Version: 200, Weight: 1}, repository.Share{Version: 300, Weight: 1}); err != nil {
		t.Fatal(err)
	}
	for range 50 { // half of them would fail
		status, got := ask(t, "POST", h.URL+"/v1/models/sum:predict", `{"instances":[{"x":[1,2],"z":[3,4]}]}`)
		if status != 200 || !strings.Contains(got, "203") && !strings.Contains(got, "307") {
			t.Fatalf("%d %s", status, got)
		}
	}
}

// TestMessagesUnderWayAreBounded has clients send more over gRPC than the server takes at once:
// those that bring too much are cut off, and the others are not.
func TestMessagesUnderWayAreBounded(t *testing.T) {
	const most = 1 << 20
	m := slow{begun: make(chan struct{}, 8), let: make(chan struct{})}
	models := new(repository.Repository)
	models.Put(&repository.Version{Model: "sum", Number: 1, Queue: queue.New([]serving.Model{m}, 1<<20, 64, nil)})
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(models, Config{Bodies: most})
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- s.ServeRPC(ctx, l, 10*time.Second) }()
	request := func(bytes int) error {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = pb.NewGRPCInferenceServiceClient(conn).ModelInfer(t.Context(), &pb.ModelInferRequest{
			ModelName:        "sum",
			Inputs:           []*pb.ModelInferRequest_InferInputTensor{{Name: "x", Datatype: "FP32", Shape: []int64{int64(bytes / 8), 2}}},
			RawInputContents: [][]byte{make([]byte, bytes)},
		})
		return err
	}
	first := make(chan error, 1)
	go func() { first <- request(most * 3 / 4) }()
	<-m.begun
	if err := request(most / 2); grpcstatus.Code(err) != codes.Unavailable {
		t.Errorf("more than there is room for: %v", err)
	}
	small := make(chan error, 1)
	go func() { small <- request(8) }()
	for models.List()[0].Queue.Waiting() == 0 { // until it is there
		runtime.Gosched()
	}
	close(m.let)
	for what, ended := range map[string]chan error{"the large one": first, "a small one beside it": small} {
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
	if held := s.bodies.held.Load(); held != 0 {
		t.Errorf("%d bytes are held when all connections have ended", held)
	}
	models.Close()
}

func TestBodyLimitsFollowMemory(t *testing.T) {
	s := New(new(repository.Repository), Config{})
	s.fitBodies(64<<20, "the cgroup's limit")
	post := func(bytes int) (give func(), err error) {
		_, give, err = s.bodies.read(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(strings.Repeat("0", bytes))))
		return give, err
	}
	if _, err := post(3<<20 + 1); err == nil || !strings.Contains(err.Error(), "because of the memory that the cgroup's limit leaves") {
		t.Errorf("a body above the limit: %v", err)
	}
	give, err := post(3 << 20)
	if err != nil {
		t.Fatalf("a body at the limit: %v", err)
	}
	defer give()
	if _, err := post(3 << 20); !errors.Is(err, errBodies) {
		t.Errorf("a second one at once: %v, want %v", err, errBodies)
	}
}
