apiVersion: v1
data:
  cluster.key: "YOztjWPEa3Ybou3jyN/3JRtcXIIlPQEKbI1FQbujHXg="
immutable: true
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-5bf0fa76
    app.kubernetes.io/managed-by: gorun
  name: digits-5bf0fa76-key
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainingRuntime
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-5bf0fa76
    app.kubernetes.io/managed-by: gorun
  name: digits-5bf0fa76
spec:
  mlPolicy:
    numNodes: 4
  template:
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
                app.kubernetes.io/instance: digits-5bf0fa76
                app.kubernetes.io/managed-by: gorun
                trainer.kubeflow.org/trainjob-ancestor-step: trainer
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
                    app.kubernetes.io/instance: digits-5bf0fa76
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
                          value: "digits-5bf0fa76-node-0-0.digits-5bf0fa76"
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
                      securityContext:
                        allowPrivilegeEscalation: false
                        capabilities:
                          drop:
                            - ALL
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
                    fsGroup: 65532
                    fsGroupChangePolicy: OnRootMismatch
                    runAsGroup: 65532
                    runAsNonRoot: true
                    runAsUser: 65532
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
                        secretName: digits-5bf0fa76-key
                    - emptyDir:
                        medium: Memory
                      name: shm
                    - emptyDir: {}
                      name: tmp
---
apiVersion: trainer.kubeflow.org/v1alpha1
kind: TrainJob
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-5bf0fa76
    app.kubernetes.io/managed-by: gorun
    kueue.x-k8s.io/queue-name: research
  name: digits-5bf0fa76
spec:
  runtimeRef:
    apiGroup: trainer.kubeflow.org
    kind: TrainingRuntime
    name: digits-5bf0fa76
