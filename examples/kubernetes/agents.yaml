# Agent pods that offer their slots to gorun jobs. See "Running agents in pods" in docs/guides/kubernetes.md.
apiVersion: v1
kind: Service
metadata:
  name: gorun # resolves to all pods, so the agents can discover each other
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: gorun
  ports: # the pods also connect to each other on arbitrary ports
    - name: gossip
      port: 7946
    - name: orders
      port: 7947
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gorun
spec:
  serviceName: gorun
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app: gorun
  template:
    metadata:
      labels:
        app: gorun
    spec:
      terminationGracePeriodSeconds: 30 # ranks get 15 of these seconds to leave the pod
      topologySpreadConstraints: # a detached job on three pods tolerates the loss of only one
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: gorun
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532 # grants read access to the cluster key
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: agent
          image: gorun
          imagePullPolicy: IfNotPresent
          command: [gorun, agent, --join, gorun]
          workingDir: /work
          env:
            - name: XDG_CONFIG_HOME # where gorun looks for gorun/cluster.key
              value: /etc
            - name: HOME
              value: /work
          resources: # the agent offers one slot per CPU of the limit
            requests:
              cpu: "2"
              memory: 4Gi
            limits:
              cpu: "2"
              memory: 4Gi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: key
              mountPath: /etc/gorun
              readOnly: true
            - name: work
              mountPath: /work
      volumes:
        - name: key
          secret:
            secretName: gorun
            defaultMode: 0400
        - name: work
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gorun
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: gorun
