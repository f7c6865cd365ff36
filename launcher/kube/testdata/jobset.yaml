apiVersion: v1
data:
  cluster.key: "UXog30HjTpz/IFLb6COwWhjhb3SR7K7pVIAG8QId0yw="
immutable: true
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-de98348d
    app.kubernetes.io/managed-by: gorun
  name: digits-de98348d-key
---
apiVersion: jobset.x-k8s.io/v1alpha2
kind: JobSet
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-de98348d
    app.kubernetes.io/managed-by: gorun
    kueue.x-k8s.io/queue-name: research
  name: digits-de98348d
spec:
  network:
    enableDNSHostnames: true
    publishNotReadyAddresses: true
  replicatedJobs:
    - name: node
      replicas: 1
      template:
        metadata:
          labels:
            app.kubernetes.io/component: training
            app.kubernetes.io/instance: digits-de98348d
            app.kubernetes.io/managed-by: gorun
        spec:
          backoffLimit: 12
          completionMode: Indexed
          completions: 4
          parallelism: 4
          podFailurePolicy:
            rules:
              - action: Ignore
                onPodConditions:
                  - status: "True"
                    type: DisruptionTarget
              - action: FailJob
                onExitCodes:
                  containerName: node
                  operator: In
                  values:
                    - 64
                    - 74
                    - 76
                    - 77
          podReplacementPolicy: Failed
          successPolicy:
            rules:
              - succeededIndexes: "0"
          template:
            metadata:
              labels:
                app.kubernetes.io/component: training
                app.kubernetes.io/instance: digits-de98348d
                app.kubernetes.io/managed-by: gorun
            spec:
              automountServiceAccountToken: false
              containers:
                - command:
                    - "gorun"
                    - "node"
                    - "--np=4"
                    - "--"
                    - "/train"
                  env:
                    - name: GORUN_FIRST_NODE
                      value: "digits-de98348d-node-0-0.digits-de98348d"
                    - name: GORUN_GRACE
                      value: "1m0s"
                    - name: GORUN_KEY_FILE
                      value: "/var/run/secrets/gorun/cluster.key"
                    - name: GORUN_NODES
                      value: "4"
                    - name: HOME
                      value: "/tmp"
                    - name: GORUN_JOB_ID
                      valueFrom:
                        fieldRef:
                          fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
                  image: "ghcr.io/me/train:1"
                  name: node
                  resources:
                    limits:
                      cpu: "1"
                    requests:
                      cpu: "1"
                  terminationMessagePolicy: FallbackToLogsOnError
                  volumeMounts:
                    - mountPath: "/var/run/secrets/gorun"
                      name: key
                      readOnly: true
                    - mountPath: "/dev/shm"
                      name: shm
                    - mountPath: "/tmp"
                      name: tmp
              enableServiceLinks: false
              restartPolicy: Never
              securityContext:
                runAsGroup: 0
                runAsUser: 0
                seccompProfile:
                  type: RuntimeDefault
              terminationGracePeriodSeconds: 60
              volumes:
                - name: key
                  secret:
                    defaultMode: 256
                    items:
                      - key: cluster.key
                        path: cluster.key
                    secretName: digits-de98348d-key
                - emptyDir:
                    medium: Memory
                  name: shm
                - emptyDir: {}
                  name: tmp
