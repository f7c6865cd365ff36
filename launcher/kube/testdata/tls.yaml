apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits-2-2193e9c5
    app.kubernetes.io/managed-by: gorun
  name: digits-2-2193e9c5
spec:
  ports:
    - name: https
      port: 443
      targetPort: https
    - name: grpc
      port: 8081
      targetPort: grpc
  selector:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits-2-2193e9c5
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits-2-2193e9c5
    app.kubernetes.io/managed-by: gorun
  name: digits-2-2193e9c5
spec:
  replicas: 4
  selector:
    matchLabels:
      app.kubernetes.io/component: serving
      app.kubernetes.io/instance: digits-2-2193e9c5
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scheme: https
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/component: serving
        app.kubernetes.io/instance: digits-2-2193e9c5
        app.kubernetes.io/managed-by: gorun
    spec:
      automountServiceAccountToken: false
      containers:
        - args:
            - "--grace=54s"
          image: "ghcr.io/me/digits:2"
          livenessProbe:
            failureThreshold: 6
            httpGet:
              path: /v2/health/live
              port: 8080
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 10
          name: server
          ports:
            - containerPort: 8080
              name: https
            - containerPort: 8081
              name: grpc
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /v2/health/ready
              port: 8080
              scheme: HTTPS
            periodSeconds: 2
            timeoutSeconds: 2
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
          startupProbe:
            failureThreshold: 600
            httpGet:
              path: /v2/health/live
              port: 8080
              scheme: HTTPS
            periodSeconds: 1
            timeoutSeconds: 1
          terminationMessagePolicy: FallbackToLogsOnError
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
