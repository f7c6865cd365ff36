package hostsel

import (
	"net"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/platform"
)

func TestIdleTasksWaitForLauncher(t *testing.T) {
	free, err := ports.Free("127.0.0.1", 2)
	if err != nil {
		t.Fatal(err)
	}
	step := platform.Step{Name: "7.0", Tasks: 3, Host: "127.0.0.1", Ports: free, Within: time.Minute}
	returned := make(chan struct{}, 2)
	for range 2 {
		go func() {
			awaitLauncher(t.Context(), step)
			returned <- struct{}{}
		}()
	}
	held := holdTasks(step)
	if len(returned) > 0 {
		t.Error("a task returned before the launcher")
	}
	_ = held.Close()
	<-returned
	<-returned
}

func TestGreetRejectsAnotherStep(t *testing.T) {
	own, peer := net.Pipe()
	go func() {
		_, _ = peer.Read(make([]byte, 100))
		_, _ = peer.Write([]byte("gorun task of step 7.10\n"))
	}()
	if greet(own, platform.Step{Name: "7.1"}) {
		t.Error("a task of step 7.10 was accepted in step 7.1")
	}
}
