// Command serve is a load generator that measures the throughput and latency of an inference server.
//
//	serve -save DIR -hidden 128               # a bundle of a perceptron, 784 → 128 → 10
//	serve -url URL -once                      # print the response for one row
//	serve -url URL -clients 32 -time 5s -json
//	serve -url URL -clients 32 -reload DIR -reloads 100 -drain PID
//
// Each client has one connection. It sends a KServe V1 request, waits for the response, and sends the next.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "serve:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	f := flag.NewFlagSet("serve", flag.ContinueOnError)
	save := f.String("save", "", "write a bundle to `DIR` and exit")
	hidden := f.String("hidden", "128", "sizes of the bundle's hidden layers: `N,...`")
	url := f.String("url", "", "send requests to `URL`, http://HOST:PORT/PATH")
	once := f.Bool("once", false, "print the response to one request")
	name := f.String("name", "", "`NAME` of the server in the output")
	clients := f.Int("clients", 1, "number of concurrent connections")
	warm := f.Duration("warm", time.Second, "warm-up time before measuring")
	long := f.Duration("time", 5*time.Second, "measurement time")
	reload := f.String("reload", "", "add new versions to the served bundle `DIR` during the measurement")
	reloads := f.Int("reloads", 0, "number of versions to add; the measurement lasts until all are loaded")
	drain := f.Int("drain", 0, "afterwards, send SIGTERM to `PID` and wait for all clients to disconnect")
	lines := f.Bool("json", false, "print a line of JSON")
	if err := f.Parse(args); err != nil {
		return err
	}
	sizes, err := numbers(*hidden)
	if err != nil {
		return err
	}
	if *save != "" {
		_, err := saveBundle(*save, sizes, 1)
		return err
	}
	target, err := parseTarget(*url)
	if err != nil {
		return err
	}
	if *once {
		answer, err := target.once()
		if err == nil {
			fmt.Printf("%s\n", answer)
		}
		return err
	}
	l := startLoad(context.Background(), target, *clients)
	defer l.stop()
	if err := l.during(*warm); err != nil {
		return err
	}
	l.reset()
	begin := time.Now()
	if *reloads > 0 {
		err = replace(target, *reload, sizes, *reloads)
	} else {
		err = l.during(*long)
	}
	if err == nil && *drain > 0 {
		if err = syscall.Kill(*drain, syscall.SIGTERM); err == nil {
			l.running.Wait()
		}
	}
	took := time.Since(begin)
	r := l.result(took)
	r.Server, r.Reloads = *name, *reloads
	if err != nil {
		return err
	}
	if *lines {
		return json.NewEncoder(os.Stdout).Encode(r)
	}
	fmt.Println(r)
	return nil
}

func numbers(list string) ([]int, error) {
	var out []int
	for _, text := range strings.Split(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("-hidden %s: want positive integers, such as 2048,2048", list)
		}
		out = append(out, n)
	}
	return out, nil
}
