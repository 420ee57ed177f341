# An example of the Secret that docs/how-to/containers.md creates with `kubectl create secret`. It
# contains two invitations from `bzzz invite --hosts N`: one for the persistent hosts and one for the
# delegates. Once a second host has approved them with `bzzz invite approve`, anyone who can read this
# Secret can join the cluster.
apiVersion: v1
kind: Secret
metadata:
  name: invitations
  namespace: bzzz
stringData:
  party: bzzz1...
  delegate: bzzz1...
