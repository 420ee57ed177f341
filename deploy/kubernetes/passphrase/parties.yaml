# The files of a secret can be read by the group of the volumes, which the daemon refuses: it gets a
# copy of its own, in memory.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: party
spec:
  template:
    spec:
      initContainers:
        - name: passphrase
          image: bzzz
          imagePullPolicy: IfNotPresent
          command: [install, --mode=0600, /secret/passphrase, /passphrase/passphrase]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secret, mountPath: /secret, readOnly: true }
            - { name: passphrase, mountPath: /passphrase }
      containers:
        - name: bzzz
          env:
            - { name: BZZZ_KEY_PASSPHRASE_FILE, value: /passphrase/passphrase }
          volumeMounts:
            - { name: passphrase, mountPath: /passphrase, readOnly: true }
      volumes:
        - name: secret
          secret: { secretName: passphrase }
        - name: passphrase
          emptyDir: { medium: Memory }
