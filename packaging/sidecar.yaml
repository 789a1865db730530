# Idem in the pod of your application, for Kubernetes 1.29 or later. docs/gateway/deploy.md explains it.
#
# Idem must stop first: a request that the application drops leaves its key in doubt. Kubernetes starts a restartable
# init container before the ordinary containers, and stops it after they have exited. So the application is that init
# container, and Idem the ordinary one.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: api
spec:
  replicas: 2
  strategy:
    rollingUpdate: {maxUnavailable: 0}
  selector:
    matchLabels: {app: api}
  template:
    metadata:
      labels: {app: api}
    spec:
      # For both containers: the drain delay, the slowest request (up to 10 minutes late), and the application's own shutdown.
      terminationGracePeriodSeconds: 720
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        - name: application
          image: registry.example.com/api:1.0
          restartPolicy: Always
          # The kubelet probes the pod's address, so the application must not listen on 127.0.0.1 alone.
          startupProbe:
            tcpSocket: {port: 9000}
            periodSeconds: 1
            failureThreshold: 120
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
      containers:
        - name: idem
          image: registry.example.com/idem:0.15.0
          env:
            - {name: IDEM_SERVE_UPSTREAM, value: "http://127.0.0.1:9000"}
            # All pods must share this store: Redis or PostgreSQL.
            - {name: IDEM_SERVE_STORE_FILE, value: /run/secrets/idem/uri}
            - {name: IDEM_SERVE_DRAIN_DELAY, value: 10s}
            # The network of your Ingress controller, whose X-Forwarded-* headers are kept:
            # - {name: IDEM_SERVE_TRUSTED_PROXY, value: 10.0.0.0/8}
            # Without this or a CPU limit, there is a worker for each processor of the node.
            - {name: IDEM_SERVE_WORKERS, value: "2"}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            exec:
              command: [idem, health]
            periodSeconds: 2
            timeoutSeconds: 5
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: store, mountPath: /run/secrets/idem, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: store
          secret: {secretName: idem-store, defaultMode: 0440}
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: api
spec:
  selector: {app: api}
  ports:
    - {name: http, port: 80, targetPort: http}
