package runcmd

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// adoptPlatformDefaults fills in the flags that were not given, such as --checkpoint, from the default paths of the
// platform, such as SageMaker, that started this process. It logs the values that it adopts.
func adoptPlatformDefaults(env *cli.Env, cmd *cobra.Command) error {
	p, err := cli.Places()
	if err != nil {
		return launcher.Usage(err.Error())
	}
	log, err := env.Logger()
	if err != nil {
		return err
	}
	env.Options.Failure, env.Options.Environ = p.Failure, os.Environ()
	found := env.Options.Adopt(p, cmd.Flags().Changed)
	if found == "" || env.Options.Quiet {
		return nil
	}
	log.Info().Msg(found)
	for _, line := range p.Warnings {
		log.Warn().Msg(line)
	}
	return nil
}

// failureFile returns the file from which a platform such as SageMaker reads why cmd failed. It returns "" if there
// is no such file, and for auxiliary commands that a user might run inside the container.
func failureFile(cmd *cobra.Command) string {
	if cmd == nil || cmd.HasParent() && cmd.Name() != "node" && cmd.Name() != "serve" {
		return ""
	}
	p, _ := cli.Places() // this may be the error that is being reported
	return p.Failure
}
