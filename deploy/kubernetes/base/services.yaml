# For clients. Any ready node can serve any request.
apiVersion: v1
kind: Service
metadata:
  name: slimfaas
  labels:
    app: slimfaas
spec:
  selector:
    app: slimfaas
  ports:
    - name: http
      port: 5000
      targetPort: slimfaas
---
# For the nodes, which have to find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: slimfaas-nodes
  labels:
    app: slimfaas
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: slimfaas
  ports:
    - name: slimdata
      port: 3262
      targetPort: slimdata
