# conda-forge's Python, for the versions that Debian lacks. As in the official image, its prefix is /usr/local.
ARG BASE
FROM ${BASE}
ARG PYTHON_VERSION
ENV LANG=C.UTF-8 PYTHON_VERSION=${PYTHON_VERSION}
RUN apt-get update \
  && apt-get install -y --no-install-recommends ca-certificates netbase tzdata \
  && rm -rf /var/lib/apt/lists/*
COPY local /usr/local
# Its libraries look for certificates, time zones and terminals below the prefix.
RUN ln -s /usr/lib/ssl /usr/local/ssl \
  && ln -s /usr/share/zoneinfo /usr/share/terminfo /usr/local/share/ \
  && python -c 'import bz2, ctypes, lzma, sqlite3, ssl, sys; assert sys.prefix == "/usr/local"'
CMD ["python3"]
