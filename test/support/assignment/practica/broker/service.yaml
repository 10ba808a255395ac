apiVersion: v1
kind: Service
metadata:
  name: broker-service
spec:
  type: NodePort
  selector: { app: broker }
  ports:
    - { port: 32002, nodePort: 32002 }
