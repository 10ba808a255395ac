module andamio/page

go 1.27.0
