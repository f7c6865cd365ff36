name: Bug report
description: gorun fails, hangs, loses work or gives a wrong result.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: Report vulnerabilities privately, as SECURITY.md describes. Remove keys and tokens from everything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: reproduce
    attributes:
      label: How to reproduce it
      description: The complete command line and, if possible, a small program and its input.
    validations:
      required: true
  - type: textarea
    id: output
    attributes:
      label: Output
      description: gorun's last lines and its exit status. For a failed job, add the file that `--verdict FILE` writes.
      render: text
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: The output of `gorun version` and `gorun doctor`, the number of hosts, and how they are reached (ssh, Slurm, agents, Kubernetes).
      render: text
    validations:
      required: true
