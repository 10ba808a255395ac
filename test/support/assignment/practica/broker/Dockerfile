FROM node:26-trixie-slim
COPY fileManager.mjs /app/
EXPOSE 32002
CMD exec node /app/fileManager.mjs broker
