apiVersion: v1
data:
  cluster.key: "HJDXp5pSjkKutwvsISAt4JddorT/yOeoHFUBELdfqA8="
immutable: true
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-d18d417a
    app.kubernetes.io/managed-by: gorun
  name: digits-d18d417a-key
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-d18d417a
    app.kubernetes.io/managed-by: gorun
  name: digits-d18d417a
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-d18d417a
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: digits-d18d417a
    app.kubernetes.io/managed-by: gorun
  name: digits-d18d417a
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
        app.kubernetes.io/instance: digits-d18d417a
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
              value: "digits-d18d417a-0.digits-d18d417a"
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
      subdomain: digits-d18d417a
      terminationGracePeriodSeconds: 60
      volumes:
        - name: key
          secret:
            defaultMode: 256
            items:
              - key: cluster.key
                path: cluster.key
            secretName: digits-d18d417a-key
        - emptyDir:
            medium: Memory
          name: shm
        - emptyDir: {}
          name: tmp
