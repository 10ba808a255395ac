FROM node:26-trixie-slim
WORKDIR /app
COPY package.json package-lock.json ./
RUN npm ci --omit=dev
# Node runs TypeScript as it is.
COPY *.ts style.css ./
USER 10001:10001
CMD ["node", "server.ts"]
