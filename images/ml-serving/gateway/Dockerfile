FROM python:3.15-slim
WORKDIR /app
COPY requirements.txt constraints.txt ./
RUN pip install --no-cache-dir -r requirements.txt -c constraints.txt
COPY app.py page.html ./
USER 10001:10001
# A busy server counts the time for which a request waits to be read as idle, and closes the connection after 5 seconds.
CMD ["uvicorn", "app:app", "--host", "0.0.0.0", "--port", "8000", "--no-access-log", "--timeout-keep-alive", "120"]
