apiVersion: serving.kserve.io/v1beta1
kind: InferenceService
metadata:
  labels:
    app.kubernetes.io/component: serving
    app.kubernetes.io/instance: digits
    app.kubernetes.io/managed-by: gorun
  name: digits
spec:
  predictor:
    annotations:
      prometheus.io/path: /metrics
      prometheus.io/port: "8080"
      prometheus.io/scrape: "true"
    automountServiceAccountToken: false
    containers:
      - args:
          - "--grace=24s"
        image: "ghcr.io/me/digits:2"
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /v2/health/live
            port: 8080
          periodSeconds: 10
          timeoutSeconds: 10
        name: kserve-container
        ports:
          - containerPort: 8080
            protocol: TCP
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
          runAsGroup: 65532
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        terminationMessagePolicy: FallbackToLogsOnError
    enableServiceLinks: false
    maxReplicas: 4
    minReplicas: 0
