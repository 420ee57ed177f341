# Delegates keep key shares in memory for a few minutes and have no persistent volume (see
# docs/concepts/threshold-signing.md). Each pod joins as a new host and leaves the cluster when it stops.
# The pods need no operator, because a second host has approved their invitation (`bzzz invite approve`).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: delegate
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: bzzz
      app.kubernetes.io/component: delegate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: bzzz
        app.kubernetes.io/component: delegate
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 4750
        runAsGroup: 4750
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
            requests: { cpu: 50m, memory: 128Mi }
            # The limit also covers the probes and `kubectl exec`, which each start a process.
            limits: { memory: 512Mi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/bzzz }
            - { name: invitation, mountPath: /run/bzzz, readOnly: true }
          lifecycle:
            preStop:
              # The pod's data is deleted in any case, so a refused departure would only leave a dead member.
              exec: { command: [sh, -c, 'bzzz leave || bzzz leave --force'] }
          readinessProbe:
            exec: { command: [bzzz, status, --ready] }
            periodSeconds: 10
            timeoutSeconds: 10
      volumes:
        - name: data
          emptyDir: {}
        - name: invitation
          secret:
            secretName: invitations
            optional: true
            items:
              - { key: delegate, path: invitation }
