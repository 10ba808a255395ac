module monitoring-page

go 1.27.0
