# Run `npx decoraft release`, build and push the image, set `image` below, and run:
#
#   npx decoraft secret | tr -d '\n' | kubectl create secret generic {{service}} --from-file=DECORAFT_SECRET=/dev/stdin
#web #   npx decoraft secret | tr -d '\n' | kubectl create secret generic {{service}}-login --from-file=BETTER_AUTH_SECRET=/dev/stdin
#   kubectl apply -f kubernetes.yaml
#
# The admission policy below needs Kubernetes 1.30, and the rights of the cluster's administrator.
#web # First replace app.example.org with the host of your page. The Ingress needs its certificate in {{service}}-tls,
#web # and its controller needs the label below.
# Clients connect to {{service}}:2100. Their pods need the label `{{service}}-client: 'true'`: see the NetworkPolicy.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: '{{service}}'
spec:
  # One pod uses one core. With more than five, raise `expect` below to more than half of this number.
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
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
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
#web             - name: web
#web               containerPort: 3000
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
            # Pods on one host fail together, so the cluster keeps the replicas of each group on different hosts.
            - name: DECORAFT_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: DECORAFT_SECRET
              valueFrom:
                secretKeyRef:
                  name: '{{service}}'
                  key: DECORAFT_SECRET
#web             - name: BETTER_AUTH_SECRET
#web               valueFrom:
#web                 secretKeyRef:
#web                   name: '{{service}}-login'
#web                   key: BETTER_AUTH_SECRET
#web             - name: PAGE_ORIGIN
#web               value: https://app.example.org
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
            requests: { cpu: 500m, memory: 1Gi }
            # The state lives in memory. Node.js sizes its heap from this limit, so raise it as the state grows.
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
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
#web     - name: web
#web       port: 3000
#web ---
#web apiVersion: networking.k8s.io/v1
#web kind: Ingress
#web metadata:
#web   name: '{{service}}'
#web spec:
#web   tls:
#web     - hosts: [app.example.org]
#web       secretName: '{{service}}-tls'
#web   rules:
#web     - host: app.example.org
#web       http:
#web         paths:
#web           - path: /
#web             pathType: Prefix
#web             backend:
#web               service: { name: '{{service}}', port: { name: web } }
---
# With `Parallel`, a rolling update stops the last pod even while another one is down, and it ignores the disruption
# budget. This policy makes the update wait. It may still replace a pod that is not ready, and you can delete any pod.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: '{{service}}-rolling-update'
spec:
  paramKind: { apiVersion: apps/v1, kind: StatefulSet }
  matchConstraints:
    objectSelector:
      matchLabels:
        app: '{{service}}'
    resourceRules:
      - { apiGroups: [''], apiVersions: [v1], operations: [DELETE], resources: [pods] }
  matchConditions:
    - name: by-the-controller
      expression: >-
        request.userInfo.username == 'system:serviceaccount:kube-system:statefulset-controller'
        || request.userInfo.username == 'system:kube-controller-manager'
    - name: pod-is-ready
      expression: >-
        has(oldObject.status.conditions)
        && oldObject.status.conditions.exists(each, each.type == 'Ready' && each.status == 'True')
  validations:
    - expression: has(params.status.readyReplicas) && params.status.readyReplicas >= params.spec.replicas
      message: another pod is not ready; the update continues when all pods are ready
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: '{{service}}-rolling-update'
spec:
  policyName: '{{service}}-rolling-update'
  # The StatefulSet in the namespace of the pod. All namespaces share the policy.
  paramRef: { name: '{{service}}', parameterNotFoundAction: Allow }
  validationActions: [Deny]
---
# Limits evictions, such as those of `kubectl drain`.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: '{{service}}'
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: '{{service}}'
---
# Admits the other nodes, and labelled pods of all namespaces: your backends, an ingress controller, Prometheus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: '{{service}}'
spec:
  podSelector:
    matchLabels:
      app: '{{service}}'
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app: '{{service}}'
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              '{{service}}-client': 'true'
      ports:
        - port: decoraft
#web         - port: web
