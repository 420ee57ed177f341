# Persistent hosts. Each pod stores its key shares on its own volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: party
spec:
  serviceName: peers
  replicas: 3
  # Start the pods in parallel, because key generation requires all of them.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: bzzz
      app.kubernetes.io/component: party
  template:
    metadata:
      labels:
        app.kubernetes.io/name: bzzz
        app.kubernetes.io/component: party
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 10
      # Spread the pods so that the loss of a machine affects only one share.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/component: party
      securityContext:
        runAsNonRoot: true
        runAsUser: 4750
        runAsGroup: 4750
        fsGroup: 4750
        # The default policy makes all files group-readable at every start, which the daemon rejects.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: bzzz
          image: bzzz
          imagePullPolicy: IfNotPresent
          envFrom:
            - configMapRef: { name: settings }
          ports:
            - { name: bzzz, containerPort: 4750 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            # The limit also covers the probes and `kubectl exec`, which each start a process.
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/bzzz }
            - { name: invitation, mountPath: /run/bzzz, readOnly: true }
          # Check only the local daemon, so that an outage of other hosts does not restart this pod.
          startupProbe: &alive
            exec: { command: [bzzz, status] }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 30
          livenessProbe:
            <<: *alive
            periodSeconds: 30
            failureThreshold: 5
          readinessProbe:
            exec: { command: [bzzz, status, --ready] }
            periodSeconds: 10
            timeoutSeconds: 10
      volumes:
        # The first pod creates the cluster. The other pods wait until this Secret exists.
        - name: invitation
          secret:
            secretName: invitations
            optional: true
            items:
              - { key: party, path: invitation }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
---
# Keep two of the three pods running during node drains, which is enough for signing and for quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: party
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: party
