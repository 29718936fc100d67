# Three nodes on PostgreSQL. See docs/operations/deployment.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mmmq
data:
  mmmq.yaml: |
    mmmq:
      broker: { engine: postgres }
      admin: { host: 0.0.0.0, port: 8090 }
      log: { format: json }
      dispatchers: []
---
apiVersion: v1
kind: Service
metadata:
  name: mmmq
spec:
  selector: { app.kubernetes.io/name: mmmq }
  ports:
    - { name: publish, port: 8080, targetPort: publish }
---
# A node that cannot reach the database is not ready, and Prometheus must still scrape it.
apiVersion: v1
kind: Service
metadata:
  name: mmmq-admin
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: mmmq }
  ports:
    - { name: admin, port: 8090, targetPort: admin }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mmmq
spec:
  replicas: 3
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app.kubernetes.io/name: mmmq }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mmmq }
    spec:
      # A node needs up to shutdown-grace-ms (default 5 s) plus 15 s to stop, after the preStop hook.
      terminationGracePeriodSeconds: 35
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: mmmq }
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: mmmq
          # Replace this with the image that you built and pushed.
          image: mmmq
          ports:
            - { name: publish, containerPort: 8080 }
            - { name: admin, containerPort: 8090 }
          env:
            - name: MMMQ_AUTH_TOKENS
              valueFrom:
                secretKeyRef: { name: mmmq, key: tokens }
            - name: MMMQ_BROKER_POSTGRES_URL
              valueFrom:
                secretKeyRef: { name: mmmq, key: database-url }
          # Lets the Service stop sending publishes before the port closes.
          lifecycle:
            preStop:
              exec: { command: [sleep, '5'] }
          startupProbe:
            httpGet: { path: /health/live, port: publish }
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /health/live, port: publish }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /health/ready, port: publish }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /app/config, readOnly: true }
      volumes:
        - name: config
          configMap: { name: mmmq }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: mmmq
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: mmmq }
