# Access from outside of the cluster: http://localhost:30021 if it runs on this machine. Such callers are external.
apiVersion: v1
kind: Service
metadata:
  name: slimfaas-nodeport
spec:
  type: NodePort
  selector:
    app: slimfaas
  ports:
    - name: http
      port: 5000
      targetPort: slimfaas
      nodePort: 30021
