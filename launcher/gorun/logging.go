package main

import (
	"os"

	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// logFlags defines the logging flags of long-running commands.
func (c *command) logFlags(f *pflag.FlagSet) {
	f.StringVar(&c.options.LogFormat, "log-format", "", "log `FORMAT`: text (default) or json")
	f.StringVar(&c.options.LogLevel, "log-level", "", "minimum log `LEVEL`: trace, debug, info (default), warn or error")
}

// logger returns a logger configured by the logging flags.
func (c *command) logger() (zerolog.Logger, error) {
	style := logs.Style{Format: c.options.LogFormat, Level: c.options.LogLevel}
	if err := style.Check(); err != nil {
		return zerolog.Nop(), launcher.Usage(err.Error())
	}
	return style.To(os.Stderr), nil
}
