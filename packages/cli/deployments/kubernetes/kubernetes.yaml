# Build and push the image, set `image` below, and run:
#
#   kubectl create secret generic {{service}} --from-literal=DECORAFT_SECRET="$(npx decoraft secret)"
#   kubectl apply -f kubernetes.yaml
#
# Clients connect to {{service}}:2100.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: '{{service}}'
spec:
  # To scale, change only this number: 3 or 5. From 5 to 7, also set `expect=5` below.
  replicas: 3
  serviceName: '{{service}}-peers'
  # No pod is ready before a majority runs, so pods must not wait for each other.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels:
      app: '{{service}}'
  template:
    metadata:
      labels:
        app: '{{service}}'
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: '{{service}}'
      containers:
        - name: node
          image: '{{service}}:1'
          ports:
            - name: decoraft
              containerPort: 2100
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DECORAFT_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # `expect` is the smallest size of the cluster. Keep it above half of the replicas.
            - name: DECORAFT_PEERS
              value: '{{service}}-peers:2100?expect=3'
            - name: DECORAFT_ADVERTISE
              value: '$(DECORAFT_ID).{{service}}-peers.$(NAMESPACE).svc:2100'
            - name: DECORAFT_SECRET
              valueFrom:
                secretKeyRef:
                  name: '{{service}}'
                  key: DECORAFT_SECRET
          startupProbe:
            httpGet: { path: /livez, port: decoraft }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: decoraft }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: decoraft }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: 500m, memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
          volumeMounts:
            - name: data
              mountPath: /data
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }
---
apiVersion: v1
kind: Service
metadata:
  name: '{{service}}-peers'
spec:
  clusterIP: None
  # Nodes must find each other to become ready.
  publishNotReadyAddresses: true
  selector:
    app: '{{service}}'
  ports:
    - name: decoraft
      port: 2100
---
apiVersion: v1
kind: Service
metadata:
  name: '{{service}}'
spec:
  selector:
    app: '{{service}}'
  ports:
    - name: decoraft
      port: 2100
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: '{{service}}'
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: '{{service}}'
