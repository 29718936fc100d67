# See docs/operations/deployment.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: mmmq
data:
  mmmq.yaml: |
    mmmq:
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
# A broker with a full disk is not ready, and that is when operators and Prometheus need the admin port most.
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
kind: StatefulSet
metadata:
  name: mmmq
spec:
  # One broker owns one data directory. For several replicas, see kubernetes.cluster.yaml.
  replicas: 1
  serviceName: mmmq-admin
  selector:
    matchLabels: { app.kubernetes.io/name: mmmq }
  template:
    metadata:
      labels: { app.kubernetes.io/name: mmmq }
    spec:
      # The broker needs up to shutdown-grace-ms (default 5 s) plus 15 s to stop.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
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
          # The port opens after recovery, which can take minutes with many topics.
          startupProbe:
            httpGet: { path: /health/live, port: publish }
            periodSeconds: 2
            failureThreshold: 300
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
            - { name: data, mountPath: /app/data }
            - { name: config, mountPath: /app/config, readOnly: true }
      volumes:
        - name: config
          configMap: { name: mmmq }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
