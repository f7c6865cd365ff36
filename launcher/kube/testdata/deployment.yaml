apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits
    app.kubernetes.io/managed-by: gorun
  name: digits
spec:
  ports:
    - name: http
      port: 80
      targetPort: http
  selector:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits
    app.kubernetes.io/managed-by: gorun
  name: digits
spec:
  selector:
    matchLabels:
      app.kubernetes.io/component: serving
      app.kubernetes.io/instance: digits
  strategy:
    rollingUpdate:
      maxUnavailable: 0
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/component: serving
        app.kubernetes.io/instance: digits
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
            periodSeconds: 10
            timeoutSeconds: 10
          name: server
          ports:
            - containerPort: 8080
              name: http
          readinessProbe:
            failureThreshold: 2
            httpGet:
              path: /v2/health/ready
              port: 8080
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
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits
    app.kubernetes.io/managed-by: gorun
  name: digits
spec:
  maxReplicas: 4
  metrics:
    - pods:
        metric:
          name: nv_inference_pending_request_count
        target:
          averageValue: "4"
          type: AverageValue
      type: Pods
  minReplicas: 1
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: digits
