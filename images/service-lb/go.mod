module andamio/service-lb

go 1.27.0
