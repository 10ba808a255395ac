# The package manager for conda-forge, with the user and the root prefix of the official image.
ARG BASE
FROM ${BASE}
COPY micromamba /usr/bin/micromamba
ENV MAMBA_USER=mambauser MAMBA_ROOT_PREFIX=/opt/conda
RUN useradd --uid 57439 --create-home mambauser && install -d -m 0777 /opt/conda /opt/conda/conda-meta
USER mambauser
WORKDIR /tmp
