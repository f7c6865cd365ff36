package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/queue"
	"github.com/gorun-ml/gorun/serving/repository"
)

// TestSilentClientsGiveWay has clients keep their connections after an answer, or stop in the middle
// of a request, for as long as they may. Whoever comes next is heard at once.
func TestSilentClientsGiveWay(t *testing.T) {
	for what, request := range map[string]string{
		"nothing more after an answer": "GET /v2 HTTP/1.1\r\nHost: x\r\n\r\n",
		"half a header":                "POST /v2/models/sum/infer HTTP/1.1\r\nHost: x",
		"half a body":                  "POST /v2/models/sum/infer HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n{",
	} {
		t.Run(what, func(t *testing.T) {
			models := new(repository.Repository)
			models.Put(version(1))
			const most = 8
			_, address := listen(t, models, Config{Connections: most, Time: time.Hour, Header: time.Hour})
			var crowd []net.Conn
			for range 3 * most {
				c, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { c.Close() })
				crowd = append(crowd, c)
				fmt.Fprint(c, request)
				if strings.HasPrefix(request, "GET") {
					if _, err := http.ReadResponse(bufio.NewReader(c), nil); err != nil {
						t.Fatal(err)
					}
				}
				asker := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
				response, err := asker.Get("http://" + address + "/v2/health/ready")
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
			}
			for _, c := range crowd[:most] {
				if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
					t.Error(err)
				}
			}
		})
	}
}

// TestHealthWhileAllAreAttended has a model be busy with as many clients as may be.
func TestHealthWhileAllAreAttended(t *testing.T) {
	const most = 4
	m := slow{begun: make(chan struct{}, most), let: make(chan struct{})}
	models := new(repository.Repository)
	slow := []serving.Model{m, m, m, m}
	models.Put(&repository.Version{Model: "sum", Number: 1, Queue: queue.New(slow, 8, 64, nil)})
	_, address := listen(t, models, Config{Connections: most})
	answered := make(chan int, most)
	for range most {
		go func() {
			status, _ := ask(t, "POST", "http://"+address+"/v2/models/sum/infer", two)
			answered <- status
		}()
	}
	for range most {
		<-m.begun
	}
	if status, got := ask(t, "GET", "http://"+address+"/v2/health/ready", ""); status != 200 {
		t.Errorf("health: %d %s", status, got)
	}
	if status, got := ask(t, "POST", "http://"+address+"/v2/models/sum/infer", two); status != 503 || !strings.Contains(got, "too many clients") {
		t.Errorf("one client more: %d %s", status, got)
	}
	close(m.let)
	for range most {
		if status := <-answered; status != 200 {
			t.Errorf("a client who was attended: %d", status)
		}
	}
}

// TestNobodyWhoWasLetInIsCutOff has clients ask on a new connection each time while the server ends.
// Each request is answered, until connections are refused.
func TestNobodyWhoWasLetInIsCutOff(t *testing.T) {
	models := new(repository.Repository)
	defer models.Close()
	models.Put(version(200))
	l, err := Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- New(models, Config{}).Serve(ctx, l, 10*time.Second) }()
	const clients = 16
	asked := make(chan struct{}, clients)
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			mine := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			for i := 0; ; i++ {
				response, err := mine.Post("http://"+l.Addr().String()+"/v2/models/sum/infer", "application/json", strings.NewReader(two))
				if errors.Is(err, syscall.ECONNREFUSED) {
					return
				}
				if err != nil {
					t.Errorf("request %d: %v", i, err)
					return
				}
				response.Body.Close()
				if i == 0 {
					asked <- struct{}{}
				}
			}
		})
	}
	for range clients {
		<-asked
	}
	stop()
	wg.Wait()
	if err := <-served; err != nil {
		t.Error(err)
	}
}

// TestACrowdThatNeverAsks opens 10,000 connections that begin a request and don't go on. Each is
// cut off, and who asks meanwhile is answered.
func TestACrowdThatNeverAsks(t *testing.T) {
	testsize.Long(t)
	const crowd = 10_000
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil || files.Cur < crowd+3000 {
		t.Skipf("%d files may be open: ulimit -n %d", files.Cur, crowd+3000)
	}
	models := new(repository.Repository)
	models.Put(version(1))
	// On a busy machine who asks may need a while too, between its connection and its header.
	_, address := listen(t, models, Config{Header: time.Second})
	var (
		all     sync.WaitGroup
		next    atomic.Int32
		mu      sync.Mutex
		crowded []net.Conn
	)
	for range 64 { // dial at once: most wait until the server takes them
		all.Go(func() {
			for next.Add(1) <= crowd {
				c, err := net.Dial("tcp", address)
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				crowded = append(crowded, c)
				mu.Unlock()
				fmt.Fprint(c, "POST /v2/models/sum/infer HTTP/1.1\r\nHost: x") // fails if it was cut off already
			}
		})
	}
	for answered := 0; int(next.Load()) <= crowd || answered == 0; answered++ {
		if status, got := ask(t, "POST", "http://"+address+"/v2/models/sum/infer", two); status != 200 {
			t.Errorf("beside the crowd: %d %s", status, got)
		}
	}
	all.Wait()
	for i, c := range crowded {
		c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := io.Copy(io.Discard, c); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("connection %d is still open", i)
		}
		c.Close()
	}
}
