package main

import (
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

//go:embed *.py
var sources embed.FS

// python is a process that runs peers.py. It is idle while gorun is measured.
type python struct {
	cmd      *exec.Cmd
	requests io.WriteCloser
	replies  *json.Decoder
}

func startPython(ctx context.Context, program, scratch string, threads int) (p *python, err error) {
	dir, err := os.MkdirTemp(scratch, "python-")
	if err != nil {
		return nil, err
	}
	if err := os.CopyFS(dir, sources); err != nil {
		return nil, err
	}
	p = &python{cmd: exec.CommandContext(ctx, program, filepath.Join(dir, "peers.py"))}
	p.cmd.Env = append(os.Environ(), "OMP_NUM_THREADS="+strconv.Itoa(threads), "OPENBLAS_NUM_THREADS="+strconv.Itoa(threads))
	p.cmd.Stderr = os.Stderr
	if p.requests, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	replies, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.replies = json.NewDecoder(replies)
	return p, p.cmd.Start()
}

// ask sends a request and returns the response. do is a command or the name of a library to measure.
func (p *python) ask(do string, with any) (m measured, err error) {
	if err = json.NewEncoder(p.requests).Encode(map[string]any{"do": do, "t": with}); err == nil {
		err = p.replies.Decode(&m)
	}
	if err != nil {
		return m, fmt.Errorf("%s: no response from Python: %w", do, err)
	}
	return m, nil
}

func (p *python) close() error {
	_ = p.requests.Close() // Wait reports how it exited
	return p.cmd.Wait()
}
