# One agent for all GPU nodes. It reads the dcgm-exporter of each node.
# Replace the values marked with "<-". Explanation: docs/agent.md
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: rackstream-agent
  namespace: gpu-operator
data:
  RACKSTREAM_AGENT_CHAIN_ID: "8453"  # <-
  RACKSTREAM_AGENT_ORACLE: "0x0000000000000000000000000000000000000000"  # <- MetricsOracle
  RACKSTREAM_AGENT_CLUSTER_ID: "1"  # <-
  RACKSTREAM_AGENT_PLATFORM_URL: "https://invest.example"  # <- or list the URLs in RACKSTREAM_AGENT_REPORTERS
  RACKSTREAM_AGENT_RPC_URL: "https://rpc.example"  # <-
---
# A headless service: its name stands for the address of every exporter.
apiVersion: v1
kind: Service
metadata:
  name: rackstream-exporters
  namespace: gpu-operator
spec:
  clusterIP: None
  selector:
    app: nvidia-dcgm-exporter  # of NVIDIA's GPU operator; see docs/agent.md
  ports:
    - name: metrics
      port: 9400
---
apiVersion: v1
kind: Service
metadata:
  name: rackstream-agent
  namespace: gpu-operator
spec:
  clusterIP: None
  selector:
    app: rackstream-agent
  ports:
    - name: health
      port: 8400
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rackstream-agent
  namespace: gpu-operator
spec:
  serviceName: rackstream-agent
  replicas: 1  # never more: an agent's key and outbox are for one process
  selector:
    matchLabels:
      app: rackstream-agent
  template:
    metadata:
      labels:
        app: rackstream-agent
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false  # their variables could be taken for settings
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
      containers:
        - name: agent
          image: registry.example/rackstream:0.16.0  # <- built from the Containerfile
          args: ["agent"]
          envFrom:
            - configMapRef:
                name: rackstream-agent
          env:
            - name: RACKSTREAM_AGENT_SOURCE
              value: dcgm
            - name: RACKSTREAM_AGENT_DCGM_URL
              value: http://rackstream-exporters:9400/metrics
            - name: RACKSTREAM_AGENT_KEYSTORE
              value: /keys/agent.json
            - name: RACKSTREAM_AGENT_KEYSTORE_PASSWORD_FILE
              value: /keys/password.txt
            - name: RACKSTREAM_AGENT_DATA_DIR
              value: /data
            - name: RACKSTREAM_AGENT_HOST
              value: "0.0.0.0"
            - name: RACKSTREAM_AGENT_PORT
              value: "8400"
          ports:
            - name: health
              containerPort: 8400
          livenessProbe:
            httpGet:
              path: /livez
              port: health
            initialDelaySeconds: 30
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
          resources:
            requests:
              cpu: 50m
              memory: 128Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: keys
              mountPath: /keys
              readOnly: true
      volumes:
        - name: keys
          secret:
            secretName: rackstream-agent
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 5Gi
