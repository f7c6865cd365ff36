apiVersion: v1
data:
  TOKEN: "aHVzaA=="
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: all
    app.kubernetes.io/managed-by: gorun
    example.com/team: "1e3"
    "on": "no"
  name: all-env
  namespace: vision
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: all
    app.kubernetes.io/managed-by: gorun
    example.com/team: "1e3"
    "on": "no"
  name: all
  namespace: vision
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: all
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/component: training
    app.kubernetes.io/instance: all
    app.kubernetes.io/managed-by: gorun
    example.com/team: "1e3"
    kueue.x-k8s.io/queue-name: research
    "on": "no"
  name: all
  namespace: vision
spec:
  activeDeadlineSeconds: 43200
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
      - action: Ignore
        onExitCodes:
          containerName: node
          operator: In
          values:
            - 75
  podReplacementPolicy: Failed
  successPolicy:
    rules:
      - succeededIndexes: "0"
  template:
    metadata:
      labels:
        app.kubernetes.io/component: training
        app.kubernetes.io/instance: all
        app.kubernetes.io/managed-by: gorun
        example.com/team: "1e3"
        "on": "no"
    spec:
      automountServiceAccountToken: true
      containers:
        - args:
            - "--note"
            - "$$(HOME): #1\n"
            - ""
            - "no"
          command:
            - "gorun"
            - "node"
            - "--np=4"
            - "--checkpoint=/runs/a"
            - "--max-np=7"
            - "--"
            - "/train"
          env:
            - name: GORUN_FIRST_NODE
              value: "all-0.all"
            - name: GORUN_GRACE
              value: "15s"
            - name: GORUN_KEY_FILE
              value: "/var/run/secrets/gorun/cluster.key"
            - name: GORUN_NODES
              value: "4"
            - name: HOME
              value: "/data"
            - name: TOKEN
              valueFrom:
                secretKeyRef:
                  key: TOKEN
                  name: all-env
            - name: "Y"
              value: "012"
            - name: GORUN_JOB_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['batch.kubernetes.io/controller-uid']
          envFrom:
            - secretRef:
                name: aws
          image: "ghcr.io/me/train:1"
          name: node
          resources:
            limits:
              cpu: "3.5"
              memory: 16Gi
              nvidia.com/gpu: 2
            requests:
              cpu: "3.5"
              memory: 16Gi
              nvidia.com/gpu: 2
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
            - mountPath: "/runs"
              name: shared-722b31ed
            - mountPath: "/data"
              name: shared-722b31ed
              readOnly: true
            - mountPath: "/etc/token"
              name: shared-c056ca66
              readOnly: true
            - mountPath: "/etc/settings"
              name: a-b-d6a9313c
              readOnly: true
      enableServiceLinks: false
      imagePullSecrets:
        - name: registry
      nodeSelector:
        cloud.google.com/gke-spot: "true"
        pool: "a100"
      restartPolicy: Never
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: trainer
      subdomain: all
      terminationGracePeriodSeconds: 15
      tolerations:
        - key: "reserved"
          operator: Exists
        - key: "cloud.google.com/gke-spot"
          operator: Equal
          value: "true"
        - key: "nvidia.com/gpu"
          operator: Exists
      volumes:
        - name: key
          secret:
            defaultMode: 256
            items:
              - key: cluster.key
                path: cluster.key
            secretName: team-key
        - emptyDir:
            medium: Memory
          name: shm
        - emptyDir: {}
          name: tmp
        - name: shared-722b31ed
          persistentVolumeClaim:
            claimName: shared
        - name: shared-c056ca66
          secret:
            secretName: shared
        - configMap:
            name: a.b
          name: a-b-d6a9313c
