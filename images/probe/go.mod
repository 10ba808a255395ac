module andamio/probe

go 1.27.0
