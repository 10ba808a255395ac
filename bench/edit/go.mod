module andamio/bench/edit

go 1.27.0
