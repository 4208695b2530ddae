# SPDX-License-Identifier: Apache-2.0
# Three nodes with TLS and logins. docs/containers.md shows how to make their secrets.
apiVersion: v1
kind: Service
metadata: { name: mailroom-nodes }
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no node is ready before it has found the others
  selector: { app: mailroom }
  ports: [{ name: cluster, port: 7410 }]
---
apiVersion: v1
kind: Service
metadata: { name: mailroom }
spec:
  selector: { app: mailroom }
  ports: [{ name: client, port: 7400 }, { name: admin, port: 7480 }, { name: amqps, port: 5671 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: mailroom }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: mailroom } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: mailroom }
spec:
  serviceName: mailroom-nodes
  replicas: 3
  podManagementPolicy: Parallel # a new cluster forms when all three run
  # A rolling update would ignore the disruption budget, and pods that are not ready. Evict the pods instead.
  updateStrategy: { type: OnDelete }
  selector: { matchLabels: { app: mailroom } }
  template:
    metadata: { labels: { app: mailroom } }
    spec:
      terminationGracePeriodSeconds: 120 # a stop saves the messages with durability none
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: mailroom } }
      containers:
        - name: mailroom
          image: mailroom:0.9.0 # built from deploy/Containerfile; put your registry in front
          env:
            - { name: MAILROOMD_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: NODES, value: "mailroom-nodes.$(NAMESPACE).svc" }
            - name: MAILROOMD_CLUSTER_INITIAL
              value: >-
                mailroom-0=mailroom-0.$(NODES):7410
                mailroom-1=mailroom-1.$(NODES):7410
                mailroom-2=mailroom-2.$(NODES):7410
            - { name: MAILROOMD_ADVERTISE_CLIENT, value: "$(MAILROOMD_NODE).$(NODES):7400" }
            # not the name: caches keep its old address for up to 30 s
            - { name: MAILROOMD_ADVERTISE_CLUSTER, value: "$(POD_IP):7410" }
            - name: MAILROOMD_ADVERTISE_ADMIN
              value: >-
                $(MAILROOMD_NODE).$(NODES):7480, mailroom, mailroom.$(NAMESPACE), mailroom.$(NAMESPACE).svc,
                mailroom.$(NAMESPACE).svc.cluster.local
            # IPv4, and IPv6 where the kernel has it
            - { name: MAILROOMD_LISTEN_CLIENT, value: "[::]:7400" }
            - { name: MAILROOMD_LISTEN_CLUSTER, value: "[::]:7410" }
            - { name: MAILROOMD_LISTEN_ADMIN, value: "[::]:7480" }
            - { name: MAILROOMD_LISTEN_AMQP, value: "[::]:5671" }
            - { name: MAILROOMD_TLS_FOLDER, value: "/run/secrets/$(MAILROOMD_NODE)" }
            - { name: MAILROOMD_SHARDS, value: "2" } # fixed at the first start
          ports:
            - { name: client, containerPort: 7400 }
            - { name: admin, containerPort: 7480 }
            - { name: amqps, containerPort: 5671 }
          # No liveness probe: the supervisor replaces processes that hang.
          startupProbe: # a new pod counts for the disruption budget only when it has its copies back
            httpGet: { path: /readyz/started, port: 7480, scheme: HTTPS }
            periodSeconds: 5
            failureThreshold: 1000000 # copying takes as long as there is data
          readinessProbe:
            httpGet: { path: /readyz/serving, port: 7480, scheme: HTTPS }
            periodSeconds: 5
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/mailroom }
            - { name: tls-0, mountPath: /run/secrets/mailroom-0, readOnly: true }
            - { name: tls-1, mountPath: /run/secrets/mailroom-1, readOnly: true }
            - { name: tls-2, mountPath: /run/secrets/mailroom-2, readOnly: true }
      volumes:
        - { name: tls-0, secret: { secretName: mailroom-0, defaultMode: 0440 } }
        - { name: tls-1, secret: { secretName: mailroom-1, defaultMode: 0440 } }
        - { name: tls-2, secret: { secretName: mailroom-2, defaultMode: 0440 } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 20Gi } }
