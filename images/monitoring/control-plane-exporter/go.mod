module control-plane-exporter

go 1.27.0
