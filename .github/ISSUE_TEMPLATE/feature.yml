name: Feature request
description: Something that you can't do with gorun today.
labels: [enhancement]
body:
  - type: textarea
    id: goal
    attributes:
      label: What are you trying to do?
      description: Describe the job, including the model, the data and the cluster.
    validations:
      required: true
  - type: textarea
    id: today
    attributes:
      label: How do you do it today?
      description: Your workaround, or how another tool does it.
  - type: textarea
    id: proposal
    attributes:
      label: What would you like to type?
      description: The command or code that you wish would work.
