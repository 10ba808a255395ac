FROM node:26-trixie-slim
WORKDIR /app
COPY fileManager.mjs .
EXPOSE 32001
CMD exec node fileManager.mjs server 172.31.31.30 32002 $(curl -s https://ipify.example) 32001
