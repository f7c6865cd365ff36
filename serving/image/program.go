package image

import (
	"debug/elf"
	"fmt"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// machines maps the ELF machine types that gorun supports to OCI architecture names.
var machines = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_RISCV: "riscv64"}

// platformOf returns the platform of a gorun binary, which must be a statically linked Linux executable.
func platformOf(program string) (ocispec.Platform, error) {
	arch, err := Architecture(program, false)
	if err != nil {
		return ocispec.Platform{}, fmt.Errorf("%w: use --gorun to specify a Linux gorun binary built with CGO_ENABLED=0", err)
	}
	return ocispec.Platform{OS: "linux", Architecture: arch}, nil
}

// Architecture returns the architecture of a Linux executable, as OCI and Go name it. It rejects a dynamically
// linked executable unless libraries is true, meaning that the image provides shared libraries.
func Architecture(program string, libraries bool) (string, error) {
	f, err := elf.Open(program)
	if err != nil { // not wrapped, because an I/O error would suggest retrying
		return "", fmt.Errorf("%s is not a Linux executable (%v)", program, err)
	}
	defer f.Close()
	machine, ok := machines[f.Machine]
	if !ok || f.Type != elf.ET_EXEC && f.Type != elf.ET_DYN {
		return "", fmt.Errorf("%s is an %v for %v", program, f.Type, f.Machine)
	}
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP && !libraries {
			return "", fmt.Errorf("%s is dynamically linked", program)
		}
	}
	return machine, nil
}
