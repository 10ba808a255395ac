apiVersion: v1
kind: Service
metadata:
  name: server-service
spec:
  type: NodePort
  selector: { app: server }
  ports:
    - { port: 32001, nodePort: 32001 }
